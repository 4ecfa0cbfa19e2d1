package cli

import (
	"strconv"
	"strings"
	"unicode"
)

// OneLine escapes line breaks and other control characters, as text may come from
// the user or from the network.
func OneLine(text string) string {
	if !strings.ContainsFunc(text, unicode.IsControl) {
		return text
	}
	quoted := strconv.Quote(text)
	return strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}
