package pool

import (
	"bytes"
	"sync"
)

// tailSize is more than a cluster keeps of a run's output, so the line that it cuts is rarely shown.
const tailSize = 4096

// Tail keeps the end of the output of a run. Its methods may be called concurrently, and a nil
// Tail keeps nothing.
type Tail struct {
	mu   sync.Mutex
	data []byte
}

// Write implements [io.Writer]. It never fails.
func (t *Tail) Write(p []byte) (int, error) {
	if t == nil {
		return len(p), nil
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.data = append(t.data, p[max(0, len(p)-tailSize):]...)
	if len(t.data) > 2*tailSize {
		t.data = bytes.Clone(t.data[len(t.data)-tailSize:])
	}
	return len(p), nil
}

func (t *Tail) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.data = nil
}

// String returns what has been kept so far.
func (t *Tail) String() string {
	if t == nil {
		return ""
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.data[max(0, len(t.data)-tailSize):])
}
