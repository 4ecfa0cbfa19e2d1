package manual_test

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"highlander/internal/test/manual"
	"highlander/internal/test/suite"
)

var callOfBlock = regexp.MustCompile(`\bmanual\.Block\([\w.]+, "([^"]+)", ("(?:[^"\\]|\\.)*")\)`)

// The tests that run the blocks need processes, servers or root, and are spread over several modules
// and checks. This test needs none of that, and finds a block that none of them takes, or a test whose
// block is gone. Blocks in Go have a test of their own, and the tutorial runs as a whole.
func TestEachBlockOfAGuideIsTested(t *testing.T) {
	c := openCheckout(t)
	tested := map[string][]string{} // the texts of blocks, by page
	for _, file := range c.files("_test.go") {
		for _, call := range callOfBlock.FindAllStringSubmatch(c.read(file), -1) {
			page := call[1]
			beginning, err := strconv.Unquote(call[2])
			suite.Must(t, err)
			tested[page] = append(tested[page], manual.Block(t, page, beginning))
		}
	}

	for _, file := range c.files(".md") {
		page := strings.TrimPrefix(file, "docs/")
		if !strings.HasPrefix(page, "guides/") && !strings.HasPrefix(page, "go/") {
			continue
		}
		for _, block := range manual.Blocks(t, page) {
			if block.Language != "go" && !slices.Contains(tested[page], block.Text) {
				t.Errorf("no test calls manual.Block for this block of %s:\n%s", file, block.Text)
			}
		}
	}
}
