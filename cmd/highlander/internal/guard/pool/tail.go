package pool

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"sync"
	"unicode"

	"highlander/internal/hooks"
)

const (
	// tailSize is more than a cluster keeps of a run's output, so the line that it cuts is rarely shown.
	tailSize = 4096

	// minStdoutLines leaves standard error enough lines for a cause and a shortened stack trace.
	minStdoutLines = 3
)

// Tail keeps the end of the output of a run. Its methods may be called concurrently, and a nil
// Tail keeps nothing.
type Tail struct{ stdout, stderr streamTail }

// writers returns what takes each stream. Either one can take a pipe that has both streams.
func (t *Tail) writers() (stdout, stderr io.Writer) {
	if t == nil {
		return io.Discard, io.Discard
	}
	return &t.stdout, &t.stderr
}

func (t *Tail) reset() {
	t.stdout.reset()
	t.stderr.reset()
}

// String returns what has been kept so far. Two pipes do not tell in which order they were written,
// and either may have the cause of a failure. So standard error comes last, and leaves standard
// output at least minStdoutLines of the lines that a cluster keeps.
func (t *Tail) String() string {
	if t == nil {
		return ""
	}
	stdout, stderr := t.stdout.String(), t.stderr.String()
	if stdout == "" || stderr == "" {
		return stdout + stderr
	}

	first, last := nonBlankLines(stdout), nonBlankLines(stderr)
	room := hooks.MaxOutputLines - min(len(first), minStdoutLines)
	return strings.Join(append(first, last[max(0, len(last)-room):]...), "\n")
}

func nonBlankLines(text string) []string {
	lines := strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == '\r' })
	return slices.DeleteFunc(lines, func(line string) bool { return strings.TrimSpace(line) == "" })
}

// streamTail keeps the last tailSize bytes of one pipe. Of a block of lines that are indented or begin
// with "#", it keeps only the first and the last: many runtimes print the cause of a failure before its
// stack trace. That happens while the lines arrive, because a trace may be longer than tailSize.
type streamTail struct {
	verbatim bool // keep the last bytes as they are, without shortening blocks

	mu sync.Mutex

	// The kept output consists of these three, in this order.
	committed []byte
	blockEnd  []byte // the last line with text so far, of a block whose first line is settled
	line      []byte // has no newline yet

	isInBlock bool // the last complete line belongs to a block
}

// Write implements [io.Writer]. It never fails.
func (t *streamTail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.verbatim {
		t.committed = appendToTail(t.committed, p)
		return len(p), nil
	}
	for part := range bytes.Lines(p) {
		t.line = appendToTail(t.line, part)
		if part[len(part)-1] == '\n' {
			t.endLine()
		}
	}
	return len(p), nil
}

func (t *streamTail) endLine() {
	wasInBlock := t.isInBlock
	switch t.isInBlock = isBlockLine(t.line); {
	case !t.isInBlock || !wasInBlock:
		t.committed = appendToTail(appendToTail(t.committed, t.blockEnd), t.line)
		t.blockEnd = t.blockEnd[:0]
	case hasText(t.line):
		t.blockEnd = append(t.blockEnd[:0], t.line...)
	}
	t.line = t.line[:0]
}

// isBlockLine reports whether a line is indented or begins with "#", apart from its colours. A blank
// line ends a block, because some programs indent their whole report, and set the cause apart in that way.
func isBlockLine(line []byte) bool {
	for bytes.HasPrefix(line, []byte("\x1b[")) {
		_, line, _ = bytes.Cut(line, []byte("m"))
	}
	return len(bytes.TrimSpace(line)) > 0 && (line[0] == ' ' || line[0] == '\t' || line[0] == '#')
}

// hasText reports whether a line is more than a ruler, an underline or a bracket. Such a line would displace
// the line before it, which may be the cause.
func hasText(line []byte) bool {
	return bytes.ContainsFunc(line, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) })
}

// appendToTail appends to a buffer of which only the last tailSize bytes matter.
func appendToTail(tail, p []byte) []byte {
	if tail = append(tail, lastBytes(p)...); len(tail) > 2*tailSize {
		tail = append(tail[:0], lastBytes(tail)...)
	}
	return tail
}

func lastBytes(p []byte) []byte { return p[max(0, len(p)-tailSize):] }

func (t *streamTail) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.committed, t.blockEnd, t.line, t.isInBlock = nil, nil, nil, false
}

func (t *streamTail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if isBlockLine(t.line) && hasText(t.line) { // it takes the place of blockEnd
		return string(lastBytes(slices.Concat(t.committed, t.line)))
	}
	return string(lastBytes(slices.Concat(t.committed, t.blockEnd, t.line)))
}
