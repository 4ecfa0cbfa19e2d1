package manual

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

// This file finds the warnings and errors in the source by syntax alone, since checking the types of
// all modules would take minutes. It fails the test for a call that it does not understand.

// notProduct has the directories whose code logs nothing that a user sees.
var notProduct = []string{"bench/", "examples/", "highlandertest/", "internal/test/", "store/storetest/"}

// logCall says which arguments of a function that logs are the level and the message.
type logCall struct{ level, message int }

// levelInName is the level of a method such as Warn.
const levelInName = -1

// logCalls has the functions that can log a warning or an error, by name. A function of the product
// that passes its parameters on to one of them belongs here too.
var logCalls = map[string]logCall{
	"Warn":         {levelInName, 0},
	"Error":        {levelInName, 0},
	"WarnContext":  {levelInName, 1},
	"ErrorContext": {levelInName, 1},
	"Log":          {1, 2}, // of slog, and of package async
	"LogAttrs":     {1, 2},
	"NewRecord":    {1, 2},
	"NewLogLogger": {1, 0}, // its messages are unknown, so its level must be lower
	"logStep":      {0, 1},
	"logFailure":   {0, 1},
}

// passedOn has the arguments with which a file logs a message that is found elsewhere.
var passedOn = map[string]string{
	"event.go":                         "line.level, line.text", // the literals of logLine
	"internal/base/async/passwords.go": "r.Level, safeerr.HidePasswords(r.Message)",
}

var isWarningOrError = map[string]bool{"slog.LevelDebug": false, "slog.LevelInfo": false, "slog.LevelWarn": true, "slog.LevelError": true}

// sourceFile is a Go file of the product.
type sourceFile struct {
	*ast.File
	t         *testing.T
	name      string
	positions *token.FileSet
	constants map[string]ast.Expr // of its package
}

// parseProduct parses the files of all modules and systems, apart from tests.
func parseProduct(t *testing.T) (files []*sourceFile) {
	c, positions := openCheckout(t), token.NewFileSet()
	constants := map[string]map[string]ast.Expr{} // by directory
	for _, name := range c.files(".go") {
		isWithin := func(dir string) bool { return strings.HasPrefix(name, dir) }
		if strings.HasSuffix(name, "_test.go") || slices.ContainsFunc(notProduct, isWithin) {
			continue
		}
		parsed, err := parser.ParseFile(positions, name, c.read(name), parser.SkipObjectResolution)
		suite.Must(t, err)

		dir := path.Dir(name)
		if constants[dir] == nil {
			constants[dir] = map[string]ast.Expr{}
		}
		file := &sourceFile{parsed, t, name, positions, constants[dir]}
		file.noteConstants()
		files = append(files, file)
	}
	return files
}

func (f *sourceFile) noteConstants() {
	for _, decl := range f.Decls {
		if decl, ok := decl.(*ast.GenDecl); ok && decl.Tok == token.CONST {
			for _, spec := range decl.Specs {
				spec := spec.(*ast.ValueSpec)
				for i, value := range spec.Values {
					f.constants[spec.Names[i].Name] = value
				}
			}
		}
	}
}

// warningsAndErrors returns the messages that the file logs at these levels.
func (f *sourceFile) warningsAndErrors() (messages []string) {
	called := map[ast.Expr]bool{}
	for node := range ast.Preorder(f.File) {
		switch node := node.(type) {
		case *ast.CallExpr:
			called[node.Fun] = true
			messages = append(messages, f.messagesOfCall(node)...)
		case *ast.CompositeLit: // a row of a table, such as a logLine
			if len(node.Elts) > 1 && isWarningOrError[sourceOf(node.Elts[0])] {
				messages = append(messages, f.mustEvaluate(node.Elts[1])...)
			}
		case *ast.KeyValueExpr:
			if sourceOf(node.Key) == "text" && passedOn[f.name] != "" {
				f.cannotTell(node)
			}
		case *ast.AssignStmt:
			if slices.ContainsFunc(node.Lhs, f.isPassedOn) {
				f.cannotTell(node)
			}
		case *ast.SelectorExpr:
			if node.Sel.Name == "Warn" && !called[node] {
				f.cannotTell(node)
			}
		case *ast.ImportSpec:
			if node.Path.Value == `"log"` {
				f.cannotTell(node)
			}
		}
	}
	return messages
}

func (f *sourceFile) isPassedOn(e ast.Expr) bool {
	return slices.Contains(strings.Split(passedOn[f.name], ", "), sourceOf(e))
}

// messagesOfCall returns the warnings and errors that a call may log.
func (f *sourceFile) messagesOfCall(call *ast.CallExpr) []string {
	function := sourceOf(call.Fun)
	args, isLog := logCalls[function[strings.LastIndex(function, ".")+1:]]
	isOtherError := function == "http.Error" || function == "rpctypes.Error"
	if !isLog || isOtherError || len(call.Args) <= max(args.level, args.message) { // such as err.Error()
		return nil
	}

	message := call.Args[args.message]
	if args.level == levelInName {
		return f.mustEvaluate(message)
	}

	level := call.Args[args.level]
	switch isWanted, isKnown := isWarningOrError[sourceOf(level)]; {
	case isWanted:
		return f.mustEvaluate(message)
	case isKnown:
	case f.isPassedOn(level) && f.isPassedOn(message):
	case f.isOwnParameter(level, func(c logCall) int { return c.level }) && f.isOwnParameter(message, func(c logCall) int { return c.message }):
	default:
		f.cannotTell(call)
	}
	return nil
}

// isOwnParameter reports whether e is the level or the message of a function in logCalls, within
// that function. The calls of that function have the values.
func (f *sourceFile) isOwnParameter(e ast.Expr, position func(logCall) int) bool {
	function := f.functionAround(e)
	if function == nil {
		return false
	}
	args, isLog := logCalls[function.Name.Name]
	return isLog && slices.Index(parametersOf(function), sourceOf(e)) == position(args)
}

func (f *sourceFile) functionAround(node ast.Node) *ast.FuncDecl {
	for _, decl := range f.Decls {
		if function, ok := decl.(*ast.FuncDecl); ok && function.Pos() <= node.Pos() && node.Pos() < function.End() {
			return function
		}
	}
	return nil
}

// parametersOf returns the parameters of a function, and then those of the functions within it.
func parametersOf(function *ast.FuncDecl) (names []string) {
	for node := range ast.Preorder(function) {
		if signature, ok := node.(*ast.FuncType); ok {
			for _, field := range signature.Params.List {
				for _, name := range field.Names {
					names = append(names, name.Name)
				}
			}
		}
	}
	return names
}

// mustEvaluate returns the values that a string expression may have. It understands literals,
// constants, concatenation, and local variables that are assigned such expressions.
func (f *sourceFile) mustEvaluate(e ast.Expr) (values []string) {
	switch e := e.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(e.Value); err == nil {
			values = []string{text}
		}
	case *ast.BinaryExpr:
		for _, left := range f.mustEvaluate(e.X) {
			for _, right := range f.mustEvaluate(e.Y) {
				values = append(values, left+right)
			}
		}
	case *ast.Ident:
		for _, value := range f.valuesOf(e) {
			values = append(values, f.mustEvaluate(value)...)
		}
	}
	if len(values) == 0 {
		f.cannotTell(e)
	}
	return values
}

// valuesOf returns all that is assigned to a local variable or a constant, or nil if any of that is
// unknown.
func (f *sourceFile) valuesOf(name *ast.Ident) (values []ast.Expr) {
	if function := f.functionAround(name); function != nil {
		var known bool
		if values, known = assignmentsTo(name.Name, function); !known {
			return nil
		}
	}
	if constant, found := f.constants[name.Name]; found && values == nil {
		return []ast.Expr{constant}
	}
	return values
}

func assignmentsTo(name string, function *ast.FuncDecl) (values []ast.Expr, known bool) {
	isName := func(e ast.Expr) bool { return sourceOf(e) == name }
	mentionsName := func(e ast.Expr) bool {
		return slices.ContainsFunc(slices.Collect(ast.Preorder(e)), func(n ast.Node) bool {
			ident, ok := n.(*ast.Ident)
			return ok && ident.Name == name
		})
	}

	for node := range ast.Preorder(function) {
		switch node := node.(type) {
		case *ast.ValueSpec:
			if i := slices.IndexFunc(node.Names, func(n *ast.Ident) bool { return isName(n) }); i >= 0 && i < len(node.Values) {
				values = append(values, node.Values[i])
			}
		case *ast.AssignStmt:
			i := slices.IndexFunc(node.Lhs, isName)
			if i < 0 {
				continue
			}
			if len(node.Lhs) != len(node.Rhs) || node.Tok == token.ADD_ASSIGN || mentionsName(node.Rhs[i]) {
				return nil, false
			}
			values = append(values, node.Rhs[i])
		}
	}
	return values, !slices.Contains(parametersOf(function), name)
}

func (f *sourceFile) cannotTell(node ast.Node) {
	f.t.Errorf("%v: cannot tell the text or the level; use a constant, or extend logCalls", f.positions.Position(node.Pos()))
}

// sourceOf returns the text of an expression, which may be nil.
func sourceOf(e ast.Expr) string {
	if e == nil {
		return ""
	}
	return types.ExprString(e)
}
