//go:build linux

package pool

import (
	"bufio"
	"context"
	"errors"
	"log/slog"
	"os"
	"strconv"
	"testing"
	"time"

	"highlander/cmd/highlander/internal/guard"
	"highlander/internal/sys/proc"
	"highlander/internal/test/suite"
)

func TestMain(m *testing.M) {
	guard.Main(nil)
	suite.AllNeedCI()
	os.Exit(m.Run())
}

// stream is a pipe that stands for a standard stream of highlander.
type stream struct {
	r, w   *os.File
	reader *bufio.Reader
}

func newStream(t *testing.T) *stream {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = r.Close(), w.Close() })
	_ = r.SetReadDeadline(time.Now().Add(suite.Timeout))
	return &stream{r: r, w: w, reader: bufio.NewReader(r)}
}

// line returns the next line, without its newline.
func (s *stream) line(t *testing.T) string {
	t.Helper()
	line, err := s.reader.ReadString('\n')
	if err != nil {
		t.Fatalf("after %.80q: %v", line, err)
	}
	return line[:len(line)-1]
}

// pid returns the number on the next line.
func (s *stream) pid(t *testing.T) int {
	t.Helper()
	pid, err := strconv.Atoi(s.line(t))
	if err != nil {
		t.Fatal(err)
	}
	return pid
}

// testPool is a pool that logs to stderr.
type testPool struct {
	*Pool
	stdout, stderr *stream
}

func startPool(t *testing.T) *testPool {
	t.Helper()
	return startPoolWith(t, newStream(t), newStream(t))
}

func startPoolWith(t *testing.T, stdout, stderr *stream) *testPool {
	t.Helper()
	log := slog.New(slog.NewTextHandler(stderr.w, nil))
	p, err := Start(Options{Logger: log, Output: log, Stdout: stdout.w, Stderr: stderr.w})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return &testPool{Pool: p, stdout: stdout, stderr: stderr}
}

// script returns a request for a shell script with raw output.
func script(text string, args ...string) Request {
	return Request{
		ID:        "job",
		Command:   guard.Command{Path: "/bin/sh", Args: append([]string{"sh", "-c", text, "sh"}, args...), Env: os.Environ(), Shutdown: 10 * suite.Timeout},
		RawOutput: true,
		Deadline:  func() time.Time { return time.Now().Add(time.Hour) },
	}
}

// run is a call of Pool.Run.
type run struct {
	stop       context.CancelFunc
	background chan guard.Exit
	ended      chan struct{}
	exit       guard.Exit
	err        error
}

func (p *testPool) start(t *testing.T, req Request) *run {
	ctx, stop := context.WithCancel(t.Context())
	r := &run{stop: stop, background: make(chan guard.Exit, 2), ended: make(chan struct{})}
	if req.Background == nil {
		req.Background = func(exit guard.Exit) { r.background <- exit }
	}
	go func() {
		defer close(r.ended)
		r.exit, r.err = p.Run(ctx, req)
	}()
	return r
}

func await[T any](t *testing.T, c <-chan T) T {
	t.Helper()
	select {
	case v := <-c:
		return v
	case <-time.After(suite.Timeout):
		t.Fatal("gave up waiting")
		panic("unreachable")
	}
}

func (r *run) mustEnd(t *testing.T, code int, err error) {
	t.Helper()
	await(t, r.ended)
	if r.exit.Code != code || !errors.Is(r.err, err) {
		t.Errorf("Run returned exit code %d and error %v, want %d and %v", r.exit.Code, r.err, code, err)
	}
}

func isAlive(pid int) bool {
	p, ok := proc.Read(pid)
	return ok && p.State != 'Z'
}
