package safeerr

import (
	"strconv"
	"strings"
	"unicode"
)

// Escape returns text for people to read. Control characters other than the newline become escapes
// such as \x1b, and so do the bidi controls, which reorder the text around them. Unlike
// [strconv.Quote], it keeps the joiners that emoji and scripts such as Persian need.
func Escape(text string) string {
	var escaped strings.Builder
	for _, r := range text {
		if unicode.IsControl(r) && r != '\n' || unicode.Is(unicode.Bidi_Control, r) {
			escaped.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		} else {
			escaped.WriteRune(r)
		}
	}
	return escaped.String()
}
