package manual_test

import (
	"io/fs"
	"slices"
	"strings"
	"testing"

	"highlander/internal/test/manual"
)

// goPages are the pages whose Go code must be quoted from goSources.
var goPages = []string{
	"README.md",
	"docs/go/*.md",
	"docs/reference/checkpoints.md",
	"docs/reference/placement.md",
	"docs/reference/restarts.md",
	"docs/reference/supervisors.md",
}

// goSources are files whose code is run by tests. Add no file with an example that lacks an output,
// since such an example is only compiled.
var goSources = []string{
	"cron/example_test.go",
	"example_test.go",
	"examples/app/main.go",
	"examples/billing/*.go",
	"examples/forward/main.go",
	"examples/guides/*_test.go",
	"examples/poller/main.go",
	"examples/service/*.go",
	"examples/tenants/main.go",
	"examples/worker/main.go",
	"tests/libraries/suture/example_test.go",
	"kubernetes/clientgo/guide_test.go",
}

func TestGoBlocksAreQuotedFromCodeThatRuns(t *testing.T) {
	c := openCheckout(t)
	var sources []string
	for _, file := range c.matching(goSources) {
		sources = append(sources, c.read(file))
	}

	for _, page := range c.matching(goPages) {
		_, blocks := manual.Split(c.read(page))
		for _, block := range blocks {
			isQuoted := slices.ContainsFunc(sources, func(source string) bool { return quotes(block.Text, source) })
			if block.Language == "go" && !isQuoted {
				t.Errorf("%s: no file of goSources has this block:\n%s", page, block.Text)
			}
		}
	}
}

// matching returns the files that match the patterns. Each pattern must match a file.
func (c checkout) matching(patterns []string) (names []string) {
	for _, pattern := range patterns {
		matches, err := fs.Glob(c, pattern)
		if len(matches) == 0 {
			c.t.Fatalf("no file matches %s: %v", pattern, err)
		}
		names = append(names, matches...)
	}
	return names
}

// quotes reports whether a block consists of consecutive lines of a source, whatever their
// indentation. A whole program must go on to the end of the source.
func quotes(block, source string) bool {
	block, source = unindented(block), unindented(source)
	if strings.HasPrefix(block, "\npackage ") {
		return strings.HasSuffix(source, block)
	}
	return strings.Contains(source, block)
}

// unindented returns the lines of text without their indentation, and with a newline on both sides.
func unindented(text string) string {
	var lines []string
	for line := range strings.Lines(text) {
		lines = append(lines, strings.TrimSpace(line))
	}
	return "\n" + strings.Join(lines, "\n") + "\n"
}

func TestAQuotationHasWholeConsecutiveLines(t *testing.T) {
	const source = "// Command a.\npackage main\n\nfunc main() {\n\tsup.Add(a)\n\tsup.Serve()\n}\n"
	for block, want := range map[string]bool{
		"sup.Add(a)\nsup.Serve()\n":                   true,
		strings.TrimPrefix(source, "// Command a.\n"): true,
		"sup.Add(b)\n":                                false,
		"Add(a)\n":                                    false,
		"sup.Add(a)\n}\n":                             false,
		"package main\n\nfunc main() {\n":             false,
	} {
		if got := quotes(block, source); got != want {
			t.Errorf("quotes(%q) is %v, want %v", block, got, want)
		}
	}
}
