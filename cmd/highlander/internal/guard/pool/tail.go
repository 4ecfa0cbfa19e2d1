package pool

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"sync"

	"highlander/internal/hooks"
)

// tailSize is more than a cluster keeps of a run's output, so the line that it cuts is rarely shown.
const tailSize = 4096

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
// output up to half of the lines that a cluster keeps.
func (t *Tail) String() string {
	if t == nil {
		return ""
	}
	stdout, stderr := t.stdout.String(), t.stderr.String()
	if stdout == "" || stderr == "" {
		return stdout + stderr
	}

	first, last := nonBlankLines(stdout), nonBlankLines(stderr)
	room := hooks.MaxOutputLines - min(len(first), hooks.MaxOutputLines/2)
	return strings.Join(append(first, last[max(0, len(last)-room):]...), "\n")
}

func nonBlankLines(text string) []string {
	lines := strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == '\r' })
	return slices.DeleteFunc(lines, func(line string) bool { return strings.TrimSpace(line) == "" })
}

// streamTail keeps the last tailSize bytes of one pipe.
type streamTail struct {
	mu   sync.Mutex
	data []byte
}

// Write implements [io.Writer]. It never fails.
func (t *streamTail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.data = append(t.data, p[max(0, len(p)-tailSize):]...)
	if len(t.data) > 2*tailSize {
		t.data = bytes.Clone(t.data[len(t.data)-tailSize:])
	}
	return len(p), nil
}

func (t *streamTail) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.data = nil
}

func (t *streamTail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.data[max(0, len(t.data)-tailSize):])
}
