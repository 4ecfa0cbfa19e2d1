package safeerr

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"highlander/internal/base/nodename"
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

// Cut is the line that stands for omitted output.
const Cut = "[" + mark + "]"

// Tail returns at most the given number of lines and bytes from the end of a program's output. If it
// omits anything, the result begins with the line [Cut]. Such lines do not count towards maxLines. The
// result has no control characters other than the newlines between its lines.
func Tail(output string, maxLines, limit int) string {
	lines := linesOf(output)
	for i, line := range slices.Backward(lines) {
		if line == Cut {
			continue
		}
		if maxLines--; maxLines < 0 {
			lines = append([]string{Cut}, lines[i+1:]...)
			break
		}
	}

	text := strings.Join(slices.CompactFunc(lines, func(a, b string) bool { return a == Cut && b == Cut }), "\n")
	if len(text) <= limit {
		return text
	}
	const head = Cut + "\n" + mark
	return head + strings.TrimLeft(lastBytes(text, limit-len(head)), Cut+"\n") // the limit may split a Cut
}

// NameLog adds to the first [Cut] in a result of [Tail] that the omitted output is in the log of a node's
// host. Tail removes that note again.
func NameLog(tail, node string) string {
	lines := strings.Split(tail, "\n")
	if i := slices.Index(lines, Cut); i >= 0 {
		lines[i] = logNote + Line(nodename.Host(node), maxHostLen) + "]"
	}
	return strings.Join(lines, "\n")
}

const (
	logNote    = "[" + mark + " the rest is in the log on "
	maxHostLen = 63

	// MaxLogNoteLen is the most bytes that [NameLog] adds.
	MaxLogNoteLen = len(logNote) + maxHostLen
)

// LastLine returns at most limit bytes from the end of the last line of a program's output.
func LastLine(output string, limit int) string {
	lines := linesOf(output)
	text := strings.Join(lines[max(0, len(lines)-1):], "")
	if len(text) <= limit {
		return text
	}
	return mark + lastBytes(text, limit-len(mark))
}

// linesOf returns the lines of output that are not blank, without control characters.
func linesOf(output string) (lines []string) {
	for line := range strings.FieldsFuncSeq(terminalCodes.ReplaceAllString(output, ""), isLineBreak) {
		if strings.HasPrefix(line, logNote) {
			line = Cut
		}
		if line = strings.TrimRight(strings.Map(controlAsSpace, line), " "); line != "" {
			lines = append(lines, line)
		}
	}
	return lines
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
