package safeerr

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

const mark = "…"

// Line returns text as one line of at most limit bytes. It cuts out the middle, since the names
// of replicas differ at their end, and errors have their cause there.
func Line(text string, limit int) string {
	text = strings.Map(controlAsSpace, text)
	switch {
	case len(text) <= limit:
		return text
	case limit <= len(mark):
		return ""
	}

	head := (limit - len(mark)) / 3
	tail := lastBytes(text, limit-len(mark)-head)
	for !utf8.RuneStart(text[head]) {
		head--
	}
	return text[:head] + mark + tail
}

// terminalCodes matches the sequences with which programs set colours and move the cursor. Depending
// on the terminal, "tput sgr0" also resets the character set, with ESC ( B or with SI.
var terminalCodes = regexp.MustCompile(`\x1b(?:\[[0-9:;?]*[A-Za-z]\x0f?|\(B)`)

// Tail returns at most the given number of lines and bytes from the end of a program's output. The
// result has no control characters other than the newlines between its lines.
func Tail(output string, maxLines, limit int) string {
	var lines []string
	for line := range strings.FieldsFuncSeq(terminalCodes.ReplaceAllString(output, ""), isLineBreak) {
		if line = strings.TrimRight(strings.Map(controlAsSpace, line), " "); line != "" {
			lines = append(lines, line)
		}
	}

	text := strings.Join(lines[max(0, len(lines)-maxLines):], "\n")
	if len(text) <= limit {
		return text
	}
	return mark + lastBytes(text, limit-len(mark))
}

func isLineBreak(r rune) bool { return r == '\n' || r == '\r' }

// controlAsSpace is for strings.Map, which also replaces invalid UTF-8.
func controlAsSpace(r rune) rune {
	if unicode.IsControl(r) {
		return ' '
	}
	return r
}

// lastBytes returns the whole characters within the last n bytes of text.
func lastBytes(text string, n int) string {
	from := len(text) - n
	for from < len(text) && !utf8.RuneStart(text[from]) {
		from++
	}
	return text[from:]
}
