package shell

import (
	"slices"
	"strings"
	"testing"
)

// describe writes each command in brackets, and marks a word that is not literal with a question mark.
func describe(pipelines []Pipeline) string {
	var text strings.Builder
	for _, pipeline := range pipelines {
		for _, c := range pipeline {
			var words []string
			for _, name := range c.Variables {
				words = append(words, name+"=")
			}
			for _, w := range c.Args {
				if !w.IsLiteral {
					w.Text += "?"
				}
				words = append(words, w.Text)
			}
			text.WriteString("[" + strings.Join(words, "|") + "]")
		}
		text.WriteString(" ")
	}
	return strings.TrimSpace(text.String())
}

func TestCommandsOfALine(t *testing.T) {
	for line, want := range map[string]string{
		"":                                    "",
		"cd /srv&&A='x y' ./report>log # ; a": "[cd|/srv] [A=|./report]",
		`echo "a; b" 'c "d"' e\ f "\$g\h"`:    `[echo|a; b|c "d"|e f|$g\h]`,
		`rm ~/a "$DIR/b" *.log '*.txt'`:       "[rm|~/a?|$DIR/b?|*.log?|*.txt]",
		"docker exec $(cat id) a | gzip":      "[docker|exec|$(cat id)?|a][gzip]",
		"if true; then a; fi >log":            "[] [true] [a]",
		"export PATH=/opt; a":                 "[] [a]",
		"a | b | c && d |& e || f":            "[a][b][c] [d][e] [f]",
		"a; echo 'unclosed":                   "",
	} {
		if got := describe(Pipelines(line)); got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

func FuzzCommands(f *testing.F) {
	for _, seed := range []string{"a `b \\`c\\`` \"$(d)\"", "cat <<E\n$a\nE", "a=(1 2) b", "a\\\n\x00 \r\n$b", "x[1]=2"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, line string) {
		for _, c := range slices.Concat(Pipelines(line)...) {
			if len(c.Args)+len(c.Variables) > len(line) {
				t.Errorf("%q has the command %+v", line, c)
			}
		}
	})
}
