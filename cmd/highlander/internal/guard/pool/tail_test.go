package pool

import (
	"io"
	"os"
	"strings"
	"testing"
	"testing/iotest"

	"highlander/internal/base/safeerr"
	"highlander/internal/hooks"
	"highlander/internal/test/suite"
)

func TestTailHasTheEndOfBothStreams(t *testing.T) {
	t.Parallel()
	outs, errs := strings.Repeat("o\n", tailSize), strings.Repeat("e\n\n", tailSize)
	for _, test := range []struct{ stdout, stderr, want string }{
		{outs, "", "[…] o o o o o o o o o o"},
		{"", errs, "[…] e e e e e e e e e e"},
		{outs, "why", "[…] o o o o o o o o o why"},
		{"1\n2", "why", "1 2 why"},
		{strings.Repeat("\n", 2*tailSize) + "end", "", "[…] end"},
		{"why", errs, "why […] e e e e e e e e e"},
		{outs + "O", errs + "E", "[…] o o O […] e e e e e e E"},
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

func TestTailKeepsTheFirstAndTheLastLineOfABlock(t *testing.T) {
	t.Parallel()
	for output, want := range map[string]string{
		"why\n 1\n\t2\n#3\n 4\nend\n":    "why\n 1\n[…]\n 4\nend\n",
		" 1\n 2\n 3\n":                   " 1\n[…]\n 3\n",
		" 1\n 2\n why\n ^^^\n":           " 1\n[…]\n why\n",
		" 1\n 2\n 3":                     " 1\n[…]\n 3",
		" 1\n 2\nend":                    " 1\n 2\nend",
		" 1\n\n why\n \r\n 2\n":          " 1\n\n why\n \r\n 2\n",
		" 1\r\n\x1b[90m 2\x1b[m\r\n 3\n": " 1\r\n[…]\n 3\n",
	} {
		var tail streamTail
		_, err := io.Copy(&tail, iotest.OneByteReader(strings.NewReader(output)))
		suite.Must(t, err)
		if got := tail.String(); got != want {
			t.Errorf("%q: got %q, want %q", output, got, want)
		}
	}
}

// The files are what Node 20, PHP 8, Python 3 and Java 17 have printed to standard error.
func TestTailHasTheCauseThatARuntimePrints(t *testing.T) {
	t.Parallel()
	const noTable = `relation "orders" does not exist`
	for name, cause := range map[string]string{
		"node": noTable, "node-require": "Cannot find module 'pg'", "php": noTable, "python": noTable, "java": noTable,
		"python-group": noTable, "rake": noTable, "ruby-logged": "Unknown database 'shop'",
	} {
		trace, err := os.ReadFile("testdata/" + name + ".txt")
		suite.Must(t, err)

		var tail Tail
		stdout, stderr := tail.writers()
		_, _ = io.WriteString(stdout, strings.Repeat("working\n", 20)) // these never fail
		_, _ = stderr.Write(trace)
		if got := safeerr.Tail(tail.String(), hooks.MaxOutputLines, 1000); !strings.Contains(got, cause) {
			t.Errorf("%s: the tail lacks %q:\n%s", name, cause, got)
		}
	}
}
