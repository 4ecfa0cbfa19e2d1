//go:build linux

package pool

import (
	"context"
	"io"
	"log/slog"
	"strconv"
	"strings"
	"testing"

	"highlander/cmd/highlander/internal/guard"
)

// rest returns all that was written to the stream and not read.
func (s *stream) rest() string {
	_ = s.w.Close()
	text, _ := io.ReadAll(s.reader)
	return string(text)
}

func TestRawOutputIsUnchanged(t *testing.T) {
	t.Parallel()
	p := startPool(t)
	p.start(t, script(`cat; printf '{"a":1}\r\n\n \000\377\nlast'; echo warning >/dev/stderr`)).mustEnd(t, 0, nil)
	p.copying.Wait() // on a busy machine, the copy may outlast the run
	if got := p.stdout.rest(); got != "{\"a\":1}\r\n\n \x00\xff\nlast" {
		t.Errorf("stdout has %q", got)
	}
	if got := p.stderr.rest(); got != "warning\n" {
		t.Errorf("stderr has %q", got)
	}
}

func TestLastLineWithoutNewlineIsNotJoinedToTheNext(t *testing.T) {
	t.Parallel()
	p := startPool(t)
	for range 2 {
		p.start(t, script(`printf out; printf err >&2`)).mustEnd(t, 0, nil)
		p.copying.Wait() // on a busy machine, the copy may outlast the run
	}
	if stdout, stderr := p.stdout.rest(), p.stderr.rest(); stdout != "out\nout" || stderr != "err\nerr\n" {
		t.Errorf("stdout has %q, and stderr %q", stdout, stderr)
	}
}

func TestRawLineBeyondTheLimitIsPassedThrough(t *testing.T) {
	t.Parallel()
	p := startPool(t)
	const length = maxRawLine + 100
	r := p.start(t, script(`head -c $1 /dev/zero; echo`, strconv.Itoa(length)))
	if got := len(p.stdout.line(t)); got != length {
		t.Errorf("the line has %d bytes, want %d", got, length)
	}
	r.mustEnd(t, 0, nil)
}

func TestLongRawLinesAreNotInterleaved(t *testing.T) {
	t.Parallel()
	both := newStream(t) // as after 2>&1
	p := startPoolWith(t, both, both)
	const lines, length = 10, 200_000
	const text = `for i in $(seq $3); do head -c $4 /dev/zero | tr '\0' $1; echo; done >&$2`
	var runs []*run
	for letter, fd := range map[string]string{"a": "1", "b": "1", "c": "2"} {
		runs = append(runs, p.start(t, script(text, letter, fd, strconv.Itoa(lines), strconv.Itoa(length))))
	}

	for range lines * len(runs) {
		if line := both.line(t); len(line) != length || strings.Trim(line, line[:1]) != "" {
			t.Fatalf("a line has %d bytes, begins with %.20q and goes on with %.200q", len(line), line, strings.TrimLeft(line, line[:min(1, len(line))]))
		}
	}
	for _, r := range runs {
		r.mustEnd(t, 0, nil)
	}
}

func TestRunsEndWhileTheReaderIsStuck(t *testing.T) {
	t.Parallel()
	p := startPool(t)
	p.backlog = make(chan struct{}, 2)
	p.start(t, script(`head -c 1000000 /dev/zero; echo`)).mustEnd(t, 0, nil) // more than the stream takes
	p.start(t, script(`echo kept`)).mustEnd(t, 0, nil)
	p.start(t, script(`echo dropped`)).mustEnd(t, 0, nil)
	if line := p.stderr.line(t); !strings.Contains(line, "dropping the output of a run") {
		t.Errorf("the log has %q", line)
	}

	if first, second := p.stdout.line(t), p.stdout.line(t); len(first) != 1_000_000 || second != "kept" {
		t.Errorf("the lines have %d bytes and %q", len(first), second)
	}
	p.copying.Wait()
	if got := p.stdout.rest(); got != "" {
		t.Errorf("then comes %q", got)
	}
}

func TestJobSucceedsThoughTheReaderIsGone(t *testing.T) {
	t.Parallel()
	p := startPool(t)
	_ = p.stdout.r.Close()
	p.start(t, script(`seq 100000`)).mustEnd(t, 0, nil)
}

func TestTailIsCompleteAtEachResultThoughTheReaderIsStuck(t *testing.T) {
	t.Parallel()
	for name, prefix := range map[string]string{"exit": "", "background": "sleep 1000 &", "daemon": "setsid sh -c 'sleep 1000 &';"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := startPool(t)
			tails := make(chan string, 3)

			// These lines fit into the run's pipe, but their log records do not fit into the stream.
			req := script(prefix + ` seq 5000; echo last; exit 3`)
			req.RawOutput, req.Tail = false, new(Tail)
			req.Background = func(guard.Exit) { tails <- req.Tail.String() }
			req.Daemons = &guard.Daemons{
				Allowed:    true,
				KeepsLease: func(error) bool { return false },
				Detach: func(guard.Exit) context.Context {
					tails <- req.Tail.String()
					return t.Context()
				},
			}
			p.log = slog.New(slog.DiscardHandler) // this logger must not block
			r := p.start(t, req)
			t.Cleanup(func() { await(t, r.ended) })
			if prefix == "" {
				r.mustEnd(t, 3, nil)
				tails <- req.Tail.String()
			}

			if tail := await(t, tails); !strings.HasSuffix(tail, "\n5000\nlast\n") {
				t.Errorf("the tail ends with %q", tail[max(0, len(tail)-20):])
			}
			for i := 1; i <= 5000; i++ {
				if line := p.stderr.line(t); !strings.HasSuffix(line, " line="+strconv.Itoa(i)) {
					t.Fatalf("line %d of the log is %q", i, line)
				}
			}
		})
	}
}
