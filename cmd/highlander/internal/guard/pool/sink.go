package pool

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"log/slog"
)

const (
	initialBufferSize = 512      // small, because most runs print little, and hundreds may run at once
	maxLogLine        = 16 << 10 // a longer line is logged in pieces
	maxRawLine        = 4 << 20  // a longer line is written in pieces, and other lines may come between them
)

// cancelableLock is a mutex for which a goroutine stops waiting when its context ends.
type cancelableLock chan struct{}

func newCancelableLock() cancelableLock { return make(cancelableLock, 1) }

// do calls f with the lock held, and returns true. If ctx ends while it waits for the lock, it returns
// false without calling f.
func (l cancelableLock) do(ctx context.Context, f func()) bool {
	select {
	case l <- struct{}{}:
		defer func() { <-l }()
		f()
		return true
	case <-ctx.Done():
		return false
	}
}

// logSink writes a log record for each line of a command's output that is not blank.
type logSink struct {
	lock cancelableLock
	log  *slog.Logger
}

func (s *logSink) copy(ctx context.Context, run runName, pipe io.Reader) {
	lines := bufio.NewScanner(pipe)
	lines.Buffer(make([]byte, initialBufferSize), maxLogLine)
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		return bufio.ScanLines(data, atEOF || len(data) == maxLogLine)
	})
	for lines.Scan() {
		line := lines.Bytes()
		if len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		if !s.lock.do(ctx, func() { s.log.Info("job output", "id", run.id, "tick", run.tick, "line", string(line)) }) {
			return
		}
	}
}

// directSink copies output to w as it arrives, as if the command wrote to w itself.
type directSink struct{ w io.Writer }

func (s directSink) copy(_ context.Context, _ runName, pipe io.Reader) {
	_, _ = io.Copy(s, pipe) // fails only if the pipe was closed to drop the remaining output
}

// Write ignores errors and discards the data that cannot be written, because a command must not fail
// when the reader of highlander's output has exited, or a disk is temporarily full.
func (s directSink) Write(p []byte) (int, error) {
	_, _ = s.w.Write(p)
	return len(p), nil
}

// rawSink copies the output of concurrent runs to w in whole lines. It does not change the output,
// except that it adds a missing newline where another run or the log would otherwise continue the same
// line.
type rawSink struct {
	lock         cancelableLock
	w            io.Writer
	shared       bool      // highlander's log also writes to w, without taking the lock
	unterminated io.Reader // the pipe whose last line in w lacks a newline, or nil; guarded by lock
}

func (s *rawSink) copy(ctx context.Context, _ runName, pipe io.Reader) {
	chunks := bufio.NewScanner(pipe)
	chunks.Buffer(nil, maxRawLine)
	chunks.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		end := bytes.LastIndexByte(data, '\n') + 1
		switch {
		case end > 0:
			return end, data[:end], nil
		case atEOF && len(data) > 0 && s.shared:
			return len(data), append(bytes.Clone(data), '\n'), nil
		case atEOF && len(data) > 0, len(data) == maxRawLine:
			return len(data), data, nil
		}
		return 0, nil, nil
	})
	for chunks.Scan() && s.lock.do(ctx, func() { s.write(pipe, chunks.Bytes()) }) {
	}
}

// write writes a chunk that was read from the pipe from. It ignores errors, because a job must not fail
// when the reader of highlander's output has exited.
func (s *rawSink) write(from io.Reader, chunk []byte) {
	if s.unterminated != nil && s.unterminated != from {
		_, _ = io.WriteString(s.w, "\n")
	}
	_, _ = s.w.Write(chunk)

	s.unterminated = nil
	if chunk[len(chunk)-1] != '\n' {
		s.unterminated = from
	}
}
