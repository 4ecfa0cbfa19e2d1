// Package oneline makes text safe to print as one line.
package oneline

import (
	"strconv"
	"strings"
	"unicode"
)

// Escape escapes line breaks and other control characters, as text may come from
// the user or from the network.
func Escape(text string) string {
	if !strings.ContainsFunc(text, unicode.IsControl) {
		return text
	}
	quoted := strconv.Quote(text)
	return strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}
