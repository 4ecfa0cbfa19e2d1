package e2e

import (
	"os"
	"strings"
	"testing"
)

// docBlock returns the block of code on a page of the docs that begins with the given text.
func docBlock(t *testing.T, page, language, beginning string) string {
	t.Helper()
	text, err := os.ReadFile("../../../../docs/" + page)
	must(t, err)

	_, rest, found := strings.Cut(string(text), "```"+language+"\n"+beginning)
	rest, _, ended := strings.Cut(rest, "```")
	if !found || !ended {
		t.Fatalf("%s has no block that begins with %q", page, beginning)
	}
	return beginning + rest
}
