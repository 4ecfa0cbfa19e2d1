//go:build unix

package node

import (
	"strings"
	"testing"

	"highlander/cmd/highlander/internal/guard"
	"highlander/cmd/highlander/internal/guard/pool"
	"highlander/internal/test/suite"
)

func TestCheckShowsTheLastLineOfEachRunWithoutSecrets(t *testing.T) {
	capture, err := pool.StartCapture()
	suite.Must(t, err)
	defer capture.Close()
	pipe := capture.Attach(guard.Options{}).Output

	for _, run := range []struct{ name, output, want string }{
		{"long query", "connecting\nhttp://shop/?key=" + strings.Repeat("s3cret", 100) + ": refused\n", "http://shop/?xxxxx: refused"},
		{"no output", "", ""},
		{"more than a pipe holds", strings.Repeat("waiting\n", 100_000) + "no newline", "no newline"},
		{"end of an indented block", "error:\n  a\n  b\n  ^^^\n\n", "  ^^^"},
		{"priority for the journal", "<3>down\n", "<3>down"},
	} {
		capture.BeginRun()
		_, err = pipe.WriteString(run.output)
		suite.Must(t, err)
		if got := lastLineOf(capture.Tail()); got != run.want {
			t.Errorf("%s: got %q, want %q", run.name, got, run.want)
		}
	}
}
