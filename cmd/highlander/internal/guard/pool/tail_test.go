package pool

import (
	"io"
	"strings"
	"testing"

	"highlander/internal/base/safeerr"
	"highlander/internal/hooks"
)

func TestTailHasTheEndOfBothStreams(t *testing.T) {
	t.Parallel()
	outs, errs := strings.Repeat("o\n", tailSize), strings.Repeat("e\n\n", tailSize)
	for _, test := range []struct{ stdout, stderr, want string }{
		{outs, "", "o o o o o o o o o o"},
		{"", errs, "e e e e e e e e e e"},
		{outs, "why", "o o o o o o o o o why"},
		{"why", errs, "why e e e e e e e e e"},
		{outs + "O", errs + "E", "o o o o O e e e e E"},
	} {
		var tail Tail
		stdout, stderr := tail.writers()
		_, _ = io.WriteString(stderr, test.stderr) // these never fail
		_, _ = io.WriteString(stdout, test.stdout)
		if got := strings.ReplaceAll(safeerr.Tail(tail.String(), hooks.MaxOutputLines, 1000), "\n", " "); got != test.want {
			t.Errorf("the lines are %q, want %q", got, test.want)
		}
	}
}
