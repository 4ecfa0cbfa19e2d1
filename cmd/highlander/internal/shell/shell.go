// Package shell finds the commands in a line of shell text, for the checks that look at what a job will run. It
// executes and expands nothing.
package shell

import (
	"regexp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// Command is a simple command, or a construct such as "if" or "export", which has no Args.
type Command struct {
	Variables []string // the names that are assigned in front of the program
	Args      []Word   // the program and its arguments
	Files     []Word   // the targets of its redirections
	Depth     int      // how many subshells in parentheses enclose it
	IsInLoop  bool     // it is part of a while, until or for loop

	IsFallback bool // it directly follows ||
}

// Word is a word of a command.
type Word struct {
	Text      string // without quotes and backslashes; an expansion such as $HOME is left as it is written
	IsLiteral bool   // the shell passes Text on unchanged: the word has no expansion, wildcard or tilde
}

// Pipeline is one command, or several that are joined by |.
type Pipeline []Command

// Pipelines returns the pipelines of a line in their order, apart from those inside a word, as in $(date). It returns
// nil if it cannot parse the line: the job's shell may have another syntax, so only that shell can judge it.
func Pipelines(line string) (pipelines []Pipeline) {
	file, err := syntax.NewParser().Parse(strings.NewReader(line), "")
	if err != nil {
		return nil
	}
	isPiped, isFallback := map[*syntax.Stmt]bool{}, map[*syntax.Stmt]bool{}
	var subshells []*syntax.Subshell // around the current statement
	var loopEnd syntax.Pos           // of the latest outermost loop
	syntax.Walk(file, func(node syntax.Node) bool {
		statement, ok := node.(*syntax.Stmt)
		if !ok {
			_, isWord := node.(*syntax.Word)
			return !isWord
		}
		subshells = slices.DeleteFunc(subshells, func(s *syntax.Subshell) bool { return !s.End().After(statement.Pos()) })
		command := commandOf(line, statement)
		command.Depth, command.IsFallback = len(subshells), isFallback[statement]
		command.IsInLoop = loopEnd.After(statement.Pos())
		switch construct := statement.Cmd.(type) {
		case *syntax.Subshell:
			subshells = append(subshells, construct)
		case *syntax.WhileClause, *syntax.ForClause:
			if !command.IsInLoop {
				loopEnd = construct.End()
			}
		}

		switch list, isList := statement.Cmd.(*syntax.BinaryCmd); {
		case isList:
			isPiped[list.Y] = list.Op == syntax.Pipe || list.Op == syntax.PipeAll
			isFallback[list.Y] = list.Op == syntax.OrStmt
		case isPiped[statement]:
			pipelines[len(pipelines)-1] = append(pipelines[len(pipelines)-1], command)
		default:
			pipelines = append(pipelines, Pipeline{command})
		}
		return true
	})
	return pipelines
}

// Texts returns the texts of the program and its arguments.
func (c Command) Texts() (texts []string) {
	for _, arg := range c.Args {
		texts = append(texts, arg.Text)
	}
	return texts
}

func commandOf(line string, statement *syntax.Stmt) (c Command) {
	for _, redirection := range statement.Redirs {
		c.Files = append(c.Files, wordOf(line, redirection.Word.Parts, false))
	}
	if call, ok := statement.Cmd.(*syntax.CallExpr); ok {
		for _, assignment := range call.Assigns {
			c.Variables = append(c.Variables, assignment.Name.Value)
		}
		for _, arg := range call.Args {
			c.Args = append(c.Args, wordOf(line, arg.Parts, false))
		}
	}
	return c
}

var (
	escape       = regexp.MustCompile(`\\(.)`)
	quotedEscape = regexp.MustCompile("\\\\([$`\"\\\\])")
)

// wordOf joins the parts of a word, or of a string in double quotes.
func wordOf(line string, parts []syntax.WordPart, isQuoted bool) Word {
	var text strings.Builder
	isLiteral := true
	for _, part := range parts {
		piece := Word{Text: line[part.Pos().Offset():part.End().Offset()]}
		switch part := part.(type) {
		case *syntax.SglQuoted:
			piece = Word{part.Value, !part.Dollar}
		case *syntax.DblQuoted:
			piece = wordOf(line, part.Parts, true)
		case *syntax.Lit:
			if isQuoted {
				piece = Word{quotedEscape.ReplaceAllString(part.Value, "$1"), true}
			} else {
				piece = Word{escape.ReplaceAllString(part.Value, "$1"), !strings.ContainsAny(part.Value, "*?[{~")}
			}
		}
		text.WriteString(piece.Text)
		isLiteral = isLiteral && piece.IsLiteral
	}
	return Word{text.String(), isLiteral}
}
