// Package manual gives tests the code blocks of the pages in docs/, so that they run what a reader
// would type. The checks of the manual as a whole are in tests/source/manual.
package manual

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

// CodeBlock is a fenced block of a page.
type CodeBlock struct {
	Language string
	Text     string // each line ends with a newline; the indentation of the fence is removed
}

// Root returns the root directory of the checkout.
func Root(t testing.TB) string {
	t.Helper()
	dir, err := os.Getwd()
	suite.Must(t, err)

	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.work")); err == nil {
			return dir
		}
	}
	t.Fatal("the test does not run in a checkout: no directory above it has a go.work")
	return ""
}

// Read returns the text of a page. Its path is relative to docs/, as in "guides/worker.md".
func Read(t testing.TB, page string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(Root(t), "docs", page))
	suite.Must(t, err)
	return string(text)
}

// Blocks returns all code blocks of a page.
func Blocks(t testing.TB, page string) []CodeBlock {
	t.Helper()
	_, blocks := Split(Read(t, page))
	return blocks
}

// Block returns the text of the only block of a page that has the given beginning. Pass the page and
// the beginning as string literals: TestEachBlockOfAGuideIsTested looks for them in the source.
func Block(t testing.TB, page, beginning string) string {
	t.Helper()
	blocks := slices.DeleteFunc(Blocks(t, page), func(b CodeBlock) bool { return !strings.HasPrefix(b.Text, beginning) })
	if len(blocks) != 1 {
		t.Fatalf("%s has %d blocks that begin with %q, want 1", page, len(blocks), beginning)
	}
	return blocks[0].Text
}

// Split separates the code blocks of a page from its other lines.
func Split(markdown string) (prose []string, blocks []CodeBlock) {
	var open *CodeBlock
	var indent string
	for line := range strings.Lines(markdown) {
		before, language, hasFence := strings.Cut(strings.TrimRight(line, "\r\n"), "```")
		isFence := hasFence && strings.TrimSpace(before) == ""
		switch {
		case isFence && open == nil:
			open, indent = &CodeBlock{Language: language}, before
		case isFence:
			blocks, open = append(blocks, *open), nil
		case open != nil:
			open.Text += strings.TrimPrefix(line, indent)
		default:
			prose = append(prose, strings.TrimRight(line, "\r\n"))
		}
	}
	return prose, blocks
}
