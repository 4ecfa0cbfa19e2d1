//go:build unix

package pool

import (
	"bytes"
	"errors"
	"io"
	"os"
	"sync"
	"syscall"
	"time"
)

// maxPending is how much output readAhead buffers while nobody reads highlander's output.
const maxPending = 4 << 20

// source is the pipe or pseudo-terminal from which a command's output is read. A [Relay] or a [Capture]
// keeps it open between runs, and so may a daemon. Then no end of file shows that all output of a run has
// reached the tail, which keeps its last lines. And the goroutine that calls Read may be blocked in a
// write to highlander's output. So before the tail is used, readAhead moves all available output into
// the tail, and into a buffer for Read.
type source struct {
	read, write *os.File // the two ends; read is in non-blocking mode, and write is nil in a Pool
	stream      *os.File // highlander's stream to which the output is copied; nil except in a Relay
	tail        io.Writer
	progress    chan<- struct{}

	mu      sync.Mutex
	pending bytes.Buffer // output that was read from the pipe, but that Read has not returned yet
	ended   bool         // nothing more is read from the pipe; Read returns io.EOF once pending is empty
}

// Read blocks until there is output. If more output is available than it can return at once, it ends
// the returned data at a line boundary where possible.
func (s *source) Read(p []byte) (n int, err error) {
	select {
	case s.progress <- struct{}{}:
	default:
	}

	conn, err := s.read.SyscallConn()
	if err != nil {
		return 0, err
	}
	var ended bool
	for n == 0 && !ended {
		// Clear the deadline that readAhead sets to wake this loop. The error is ignored, because
		// conn.Read also reports a closed file.
		_ = s.read.SetReadDeadline(time.Time{})
		err := conn.Read(func(fd uintptr) bool {
			n, ended = s.nextChunk(int(fd), p)
			return n > 0 || ended
		})
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return 0, err
		}
	}
	if n == 0 {
		return 0, io.EOF
	}
	return n, nil
}

// nextChunk moves the next part of the pending output into p, without blocking.
func (s *source) nextChunk(fd int, p []byte) (n int, ended bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// Read from the pipe only when little output is pending. With a slow reader the pipe then fills up
	// and the command blocks, instead of the buffer growing. Read more than fits into p, to learn whether
	// the output continues.
	if s.pending.Len() < len(p) {
		s.fill(fd, 2*len(p))
	}

	if s.pending.Len() > len(p) {
		if end := bytes.LastIndexByte(s.pending.Bytes()[:len(p)], '\n'); end >= 0 {
			p = p[:end+1]
		}
	}
	return copy(p, s.pending.Next(len(p))), s.ended
}

// readAhead reads the output that is in the pipe into the tail and into s.pending, without blocking. It
// stops at maxPending bytes. If last is true, Read returns io.EOF after this output.
func (s *source) readAhead(last bool) {
	conn, err := s.read.SyscallConn()
	if err != nil {
		return
	}
	_ = conn.Control(func(fd uintptr) { // fails only if the file is closed
		s.mu.Lock()
		defer s.mu.Unlock()
		limit := maxPending
		if last { // the pipe is never read again, so allow maxPending bytes on top of those pending
			limit += s.pending.Len()
		}
		s.fill(int(fd), limit)
		s.ended = s.ended || last
	})
	// Wake a Read that waits for the pipe to become readable. It would not notice the pending output,
	// because the pipe is empty now.
	_ = s.read.SetReadDeadline(time.Now())
}

// fill reads from fd into the tail and into s.pending, until the pipe is empty or limit bytes are
// pending. The caller must hold mu.
func (s *source) fill(fd, limit int) {
	for !s.ended && s.pending.Len() < limit {
		s.pending.Grow(initialBufferSize)
		chunk := s.pending.AvailableBuffer()[:min(s.pending.Available(), limit-s.pending.Len())]
		n, err := syscall.Read(fd, chunk)
		if n <= 0 {
			s.ended = err == nil // an empty pipe gives EAGAIN for as long as it has a writer
			return
		}
		_, _ = s.tail.Write(chunk[:n])
		s.pending.Write(chunk[:n])
	}
}

func (s *source) close() { _, _ = s.read.Close(), s.write.Close() }
