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

const (
	pipeSize   = 64 << 10 // what a pipe holds by default
	maxPending = 4 << 20  // how much output may wait in memory for a reader that is stuck

	// maxAtomicWrite is the longest write that a pipe on Linux does not mix with those of other processes.
	maxAtomicWrite = 4096
)

// source is a pipe or a pseudo-terminal of a [Relay]. It outlasts a run, so no end of file says that
// all of a run's output has reached the tail. Instead, readAhead reads ahead of the goroutine that
// calls Read, which may be stuck in a write.
type source struct {
	read, write *os.File // read does not block
	stream      *os.File // of highlander, to which the output goes
	tail        *streamTail
	progress    chan<- struct{}

	mu      sync.Mutex
	pending bytes.Buffer // has been read and added to the tail, and is not passed on yet
	ended   bool         // nothing more is added to pending
}

// Read waits for output, and returns whole lines if it can do so without waiting for more.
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
		_ = s.read.SetReadDeadline(time.Time{}) // if the file is closed, conn.Read says so
		err := conn.Read(func(fd uintptr) bool {
			n, ended = s.nextChunk(int(fd), p[:min(len(p), maxAtomicWrite)])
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

// take moves the next piece of the output into p.
func (s *source) nextChunk(fd int, p []byte) (n int, ended bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending.Len() < len(p) { // otherwise the command has to wait for the reader
		s.fill(fd, pipeSize)
	}

	if s.pending.Len() > len(p) {
		if end := bytes.LastIndexByte(s.pending.Bytes()[:len(p)], '\n'); end >= 0 {
			p = p[:end+1]
		}
	}
	return copy(p, s.pending.Next(len(p))), s.ended
}

// readAhead reads all that has been written up to now, without blocking. If last is set, Read ends
// after that output.
func (s *source) readAhead(last bool) {
	conn, err := s.read.SyscallConn()
	if err != nil {
		return
	}
	_ = conn.Control(func(fd uintptr) { // it fails only after close
		s.mu.Lock()
		defer s.mu.Unlock()
		limit := maxPending
		if last { // there is no later chance
			limit += s.pending.Len()
		}
		s.fill(int(fd), limit)
		s.ended = s.ended || last
	})
	_ = s.read.SetReadDeadline(time.Now()) // wakes Read, as the file is not readable any more
}

// fill reads until nothing is left, or limit bytes are pending. The caller holds mu.
func (s *source) fill(fd, limit int) {
	for !s.ended && s.pending.Len() < limit {
		s.pending.Grow(pipeSize)
		chunk := s.pending.AvailableBuffer()[:pipeSize]
		n, _ := syscall.Read(fd, chunk) // the error is EAGAIN, since s.write stays open
		if n <= 0 {
			return
		}
		_, _ = s.tail.Write(chunk[:n])
		s.pending.Write(chunk[:n])
	}
}

func (s *source) close() { _, _ = s.read.Close(), s.write.Close() }
