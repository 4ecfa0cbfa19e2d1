// Package shellword quotes the arguments of the commands that messages offer for pasting into a shell.
package shellword

import (
	"regexp"
	"strings"
)

var plain = regexp.MustCompile(`^[\w./:@-]+$`)

// Quote returns text as one word of a POSIX shell. It adds quotes only if they are needed.
func Quote(text string) string {
	if plain.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// Operand is like [Quote] for the last argument of a command. It also keeps text from being taken for a flag.
func Operand(text string) string {
	if strings.HasPrefix(text, "-") {
		return "-- " + Quote(text)
	}
	return Quote(text)
}
