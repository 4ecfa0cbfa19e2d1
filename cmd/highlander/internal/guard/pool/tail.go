package pool

import (
	"bytes"
	"io"
	"math"
	"slices"
	"strings"
	"sync"
	"unicode"

	"highlander/internal/base/safeerr"
	"highlander/internal/hooks"
)

const (
	// tailSize is how many bytes of each stream are kept. The first line that is kept may be
	// incomplete, but users rarely see that line, because the cluster stores less than tailSize.
	tailSize = 4096

	// minStdoutLines is how many of the lines that the cluster stores with a failure are reserved for
	// standard output when both streams have output. It is small, so that standard error has enough
	// lines for an error message and a shortened stack trace.
	minStdoutLines = 3
)

// Tail keeps the end of the output of a run. Its methods may be called concurrently, and a nil
// Tail keeps nothing.
type Tail struct{ stdout, stderr streamTail }

// writers returns the writers that record standard output and standard error. If both streams share one
// pipe, either writer may be used for it.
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

// String returns the output that has been kept so far: first standard output, and then standard error.
// The true order of the writes to two pipes is unknown, and either stream may explain a failure. The
// cluster stores only the last MaxOutputLines lines, so standard error is shortened until those include
// up to minStdoutLines lines of standard output.
func (t *Tail) String() string {
	if t == nil {
		return ""
	}
	stdout, stderr := t.stdout.String(), t.stderr.String()
	if stdout == "" || stderr == "" {
		return stdout + stderr
	}

	first := safeerr.Tail(stdout, hooks.MaxOutputLines, math.MaxInt)
	room := hooks.MaxOutputLines - min(strings.Count(first, "\n")+1, minStdoutLines)
	return first + "\n" + safeerr.Tail(stderr, room, math.MaxInt)
}

// streamTail keeps the last tailSize bytes of one pipe, with stack traces shortened. A block is a
// series of lines that are indented or begin with "#", as the lines of a stack trace do. Only the first
// and the last line of a block are kept, because many runtimes print the cause of a failure before the
// trace. Blocks are shortened as the lines arrive, because a trace may be longer than tailSize. Each
// omission is marked with [safeerr.Cut].
type streamTail struct {
	verbatim bool // keep the last bytes unchanged, without shortening stack traces

	mu sync.Mutex

	// The kept output is the concatenation of these three fields. committed has the complete lines that
	// later lines cannot replace.
	committed []byte
	blockEnd  []byte // the latest line with text of the current stack trace, except its first line, after any cutLine
	line      []byte // the current line, which has no newline yet

	isInBlock bool // isBlockLine is true of the last complete line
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
		t.blockEnd = t.appendNextBlockEnd(t.blockEnd[:0])
	}
	t.line = t.line[:0]
}

const cutLine = safeerr.Cut + "\n"

// appendNextBlockEnd appends to dst what replaces blockEnd if the current line continues the stack trace.
func (t *streamTail) appendNextBlockEnd(dst []byte) []byte {
	if len(t.blockEnd) > 0 {
		dst = append(dst, cutLine...)
	}
	return append(dst, t.line...)
}

// isBlockLine reports whether a line is indented, begins with "#" or is a Ruby frame, ignoring colour codes at
// its start.
//
// Some programs indent their whole error output, and separate the cause of a failure from the stack trace only
// by blank lines. To keep that cause, isBlockLine returns false for a blank line, which therefore ends a block.
func isBlockLine(line []byte) bool {
	for bytes.HasPrefix(line, []byte("\x1b[")) {
		_, line, _ = bytes.Cut(line, []byte("m"))
	}
	return len(bytes.TrimSpace(line)) > 0 && (line[0] == ' ' || line[0] == '\t' || line[0] == '#' || isRubyFrame(line))
}

// isRubyFrame reports whether a line looks like "app.rb:7:in `save'". Rake does not indent such lines.
// A line in which an error follows the frame, as in "app.rb:7:in `save': no table 'orders'", does not count.
func isRubyFrame(line []byte) bool {
	endsWithName := bytes.HasSuffix(bytes.TrimSpace(line), []byte("'")) && !bytes.Contains(line, []byte("': "))
	return endsWithName && bytes.Contains(line, []byte(":in "))
}

// hasText reports whether a line contains a letter or a digit. A line without any, such as "^^^" or
// "}", must not be kept as the last line of a block, because it would replace the previous line, which
// may state the cause of the failure.
func hasText(line []byte) bool {
	return bytes.ContainsFunc(line, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) })
}

// appendToTail appends p to tail, and keeps at least the last tailSize bytes. It discards older bytes
// only when tail exceeds twice that size, to avoid copying on each call.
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
	kept := slices.Concat(t.committed, t.blockEnd, t.line)
	if isBlockLine(t.line) && hasText(t.line) { // the unfinished line continues a stack trace
		kept = t.appendNextBlockEnd(slices.Clone(t.committed))
	}
	if len(kept) >= tailSize && !t.verbatim {
		return cutLine + string(lastBytes(kept))
	}
	return string(lastBytes(kept))
}
