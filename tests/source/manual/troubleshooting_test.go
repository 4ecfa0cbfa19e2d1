package manual_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"highlander/internal/test/manual"
	"highlander/internal/test/suite"
)

const troubleshooting = "operate/troubleshooting.md"

// notProduct has the directories whose code logs nothing that a user sees.
var notProduct = []string{"bench/", "examples/", "highlandertest/", "internal/test/", "store/storetest/", "tests/"}

var (
	// listedMessages matches the code spans with which a list item begins.
	listedMessages = regexp.MustCompile("^- (?:`[^`]+`(?:, )?)+")

	// messageInProse matches a message that a sentence quotes as the log shows it.
	messageInProse = regexp.MustCompile(`msg="([^"]+)"`)
)

// troubleshootingSection returns the lines of prose under a heading of the second level.
func troubleshootingSection(t *testing.T, title string) []string {
	t.Helper()
	prose, _ := manual.Split(manual.Read(t, troubleshooting))
	_, rest, found := strings.Cut(strings.Join(prose, "\n"), "\n## "+title+"\n")
	if !found {
		t.Fatalf("%s has no section %q", troubleshooting, title)
	}
	section, _, _ := strings.Cut(rest, "\n## ")
	return strings.Split(section, "\n")
}

func TestTroubleshootingHasEachProblem(t *testing.T) {
	var listed []string
	for _, line := range troubleshootingSection(t, "Problems in status") {
		if title, isHeading := strings.CutPrefix(line, "### "); isHeading {
			listed = append(listed, strings.Trim(title, "`"))
		}
	}

	var kinds []string
	for _, file := range parseProduct(t) {
		kinds = append(kinds, problemKinds(t, file)...)
	}
	for _, kind := range kinds {
		if !slices.Contains(listed, kind) {
			t.Errorf("%s has no heading for the problem %q", troubleshooting, kind)
		}
	}
	for _, title := range listed {
		if !slices.Contains(kinds, title) {
			t.Errorf("%s has the problem %q, and the source does not", troubleshooting, title)
		}
	}
}

func TestTroubleshootingQuotesOnlyMessagesThatExist(t *testing.T) {
	var texts []string
	for _, file := range parseProduct(t) {
		texts = append(texts, stringsIn(t, file)...)
	}

	for _, quote := range quotedMessages(t) {
		beginning, isShortened := strings.CutSuffix(quote, "...")
		matches := func(text string) bool { return text == quote || isShortened && strings.HasPrefix(text, beginning) }
		if !slices.ContainsFunc(texts, matches) {
			t.Errorf("%s quotes the message %q, and the source does not have it", troubleshooting, quote)
		}
	}
}

// quotedMessages returns the log messages on the page. They may be shortened with "...".
func quotedMessages(t *testing.T) (quotes []string) {
	for _, line := range troubleshootingSection(t, "Messages in the log") {
		for _, span := range codeSpan.FindAllString(listedMessages.FindString(line), -1) {
			quotes = append(quotes, strings.Trim(span, "`"))
		}
	}
	if len(quotes) == 0 {
		t.Fatalf("%s lists no messages", troubleshooting)
	}

	for _, match := range messageInProse.FindAllStringSubmatch(manual.Read(t, troubleshooting), -1) {
		quotes = append(quotes, match[1])
	}
	return quotes
}

// parseProduct parses the files of all modules and systems, apart from tests.
func parseProduct(t *testing.T) (files []*ast.File) {
	c := openCheckout(t)
	for _, name := range c.files(".go") {
		isWithin := func(dir string) bool { return strings.HasPrefix(name, dir) }
		if strings.HasSuffix(name, "_test.go") || slices.ContainsFunc(notProduct, isWithin) {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, c.read(name), parser.SkipObjectResolution)
		suite.Must(t, err)
		files = append(files, file)
	}
	return files
}

// problemKinds returns the values that a file declares as a problems.Kind.
func problemKinds(t *testing.T, file *ast.File) (kinds []string) {
	kindType := "problems.Kind"
	if file.Name.Name == "problems" {
		kindType = "Kind"
	}
	isKind := func(e ast.Expr) bool { return e != nil && types.ExprString(e) == kindType }

	for node := range ast.Preorder(file) {
		spec, ok := node.(*ast.ValueSpec)
		if !ok {
			continue
		}
		for _, value := range spec.Values {
			if call, isCall := value.(*ast.CallExpr); isKind(spec.Type) || isCall && isKind(call.Fun) {
				literals := stringsIn(t, value)
				if len(literals) != 1 {
					t.Errorf("the problem %s is not one string literal", types.ExprString(value))
				}
				kinds = append(kinds, literals...)
			}
		}
	}
	return kinds
}

// stringsIn returns the values of the string literals within a node.
func stringsIn(t *testing.T, root ast.Node) (texts []string) {
	for node := range ast.Preorder(root) {
		if literal, ok := node.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			text, err := strconv.Unquote(literal.Value)
			suite.Must(t, err)
			texts = append(texts, text)
		}
	}
	return texts
}
