package shell

import (
	"strings"
	"testing"
)

// describe writes each command in brackets, and marks a word that is not literal with a question mark.
func describe(commands []Command) string {
	var all []string
	for _, c := range commands {
		var words []string
		for _, name := range c.Variables {
			words = append(words, name+"=")
		}
		for i, w := range append(c.Args, c.Files...) {
			if i >= len(c.Args) {
				w.Text = ">" + w.Text
			}
			if !w.IsLiteral {
				w.Text += "?"
			}
			words = append(words, w.Text)
		}
		all = append(all, "["+strings.Join(words, "|")+"]")
	}
	return strings.Join(all, "")
}

func TestCommandsOfALine(t *testing.T) {
	for line, want := range map[string]string{
		"":                                    "",
		"cd /srv&&A='x y' ./report>log # ; a": "[cd|/srv][A=|./report|>log]",
		`echo "a; b" 'c "d"' e\ f "\$g\h"`:    `[echo|a; b|c "d"|e f|$g\h]`,
		`rm ~/a "$DIR/b" *.log '*.txt'`:       "[rm|~/a?|$DIR/b?|*.log?|*.txt]",
		"docker exec $(cat id) a | gzip":      "[docker|exec|$(cat id)?|a][gzip]",
		"if true; then a; fi >log":            "[>log][true][a]",
		"export PATH=/opt; a":                 "[][a]",
		"a; echo 'unclosed":                   "",
	} {
		if got := describe(Commands(line)); got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

func FuzzCommands(f *testing.F) {
	for _, seed := range []string{"a `b \\`c\\`` \"$(d)\"", "cat <<E\n$a\nE", "a=(1 2) b", "a\\\n\x00 \r\n$b", "x[1]=2"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, line string) {
		for _, c := range Commands(line) {
			if len(c.Args)+len(c.Files)+len(c.Variables) > len(line) {
				t.Errorf("%q has the command %+v", line, c)
			}
		}
	})
}
