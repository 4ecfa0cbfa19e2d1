//go:build unix

package pool

import (
	"context"
	"io"
	"os"
	"regexp"
	"sync"
	"time"

	"golang.org/x/term"

	"highlander/cmd/highlander/internal/guard"
	"highlander/internal/base/async"
)

// maxAtomicWrite is PIPE_BUF on Linux: the longest write to a pipe that is never interleaved with the
// writes of other processes.
const maxAtomicWrite = 4096

// Relay copies the output of a command that runs repeatedly under one guard to highlander's streams,
// unchanged, and keeps the last lines. If the command prints faster than highlander's output is read,
// the command blocks. Of the Relay's methods, only [Relay.Close] waits for the reader of highlander's
// output.
//
// If highlander is killed, output that has not been copied yet is lost. The methods of a nil Relay do
// nothing, so the command then writes directly to highlander's streams.
type Relay struct {
	stdout, stderr *os.File // the files to which the command writes; may be the same file
	env            []string
	tail           Tail
	sources        []*source
	progress       chan struct{} // signaled after each write to highlander's streams
	copying        sync.WaitGroup
}

// StartRelay returns a Relay that copies to stdout and stderr, which are highlander's streams. If it
// succeeds, call [Relay.Close].
func StartRelay(stdout, stderr *os.File) (_ *Relay, err error) {
	r := &Relay{progress: make(chan struct{}, 1)}
	r.stderr, err = r.open(stderr, &r.tail.stderr)
	// If highlander's two streams are the same file, the command's streams share one pipe, which
	// preserves the order of its writes.
	r.stdout = r.stderr
	if err == nil && !isSameFile(stdout, stderr) {
		r.stdout, err = r.open(stdout, &r.tail.stdout)
	}
	if err != nil {
		r.Close(context.Background()) // does not block, because there is no output yet
		return nil, err
	}
	return r, nil
}

// open returns a file to which the command writes instead of stream, and starts to copy from that file
// to stream. The file is a pipe or, if stream is a terminal, a pseudo-terminal, because many programs
// buffer their output and turn off colours when they write to a pipe.
func (r *Relay) open(stream *os.File, tail *streamTail) (*os.File, error) {
	var read, write *os.File
	var err error
	if term.IsTerminal(int(stream.Fd())) {
		if read, write, err = openTerminalLike(stream); err != nil {
			return stream, nil //nolint:nilerr // without a pseudo-terminal, write directly to stream and keep no tail
		}
	} else if read, write, err = os.Pipe(); err != nil {
		return nil, err
	}

	s := &source{read: read, write: write, stream: stream, tail: tail, progress: r.progress}
	r.sources = append(r.sources, s)
	r.env = append(r.env, journalEnviron(stream, write)...)
	r.copying.Go(func() {
		_, _ = io.CopyBuffer(directSink{stream}, s, make([]byte, maxAtomicWrite)) // returns only after Close is called
	})
	return write, nil
}

// Attach returns opts, changed so that the guard's commands write to the relay.
func (r *Relay) Attach(opts guard.Options) guard.Options {
	if r != nil {
		opts.Output, opts.ErrorOutput, opts.KeepInput = r.stdout, r.stderr, true
	}
	return opts
}

// Environ returns environment variables that must override the values which the command would inherit
// from highlander. Currently that is at most JOURNAL_STREAM.
func (r *Relay) Environ() []string {
	if r == nil {
		return nil
	}
	return r.env
}

// BeginRun discards the last lines that were kept from earlier runs, so that [Relay.Tail] returns only
// new output.
func (r *Relay) BeginRun() {
	if r != nil {
		r.readAhead()
		r.tail.reset()
	}
}

// journalPriority matches a prefix such as "<3>", with which a program sets the priority of a line in
// systemd's journal.
var journalPriority = regexp.MustCompile(`(?m)^<[0-7]>`)

// Tail returns the last lines that the command has printed since BeginRun. It does not block, and may
// be called concurrently.
func (r *Relay) Tail() string {
	if r == nil {
		return ""
	}
	r.readAhead()
	return journalPriority.ReplaceAllString(r.tail.String(), "")
}

func (r *Relay) readAhead() {
	for _, s := range r.sources {
		s.readAhead(false)
	}
}

// Resize copies the window size of highlander's terminal to the command's pseudo-terminal, if there is
// one.
func (r *Relay) Resize() {
	if r == nil {
		return
	}
	for _, s := range r.sources {
		copyTerminalSize(s.write, s.stream)
	}
}

// Close waits until all output printed so far has been copied, and reports whether that succeeded.
// After ctx has ended, it gives up as soon as no write has completed for FlushTime. It does not wait
// for an end of file, because the command may have passed its pipe to an unrelated process.
func (r *Relay) Close(ctx context.Context) (complete bool) {
	if r == nil {
		return true
	}
	for _, s := range r.sources {
		s.readAhead(true)
		defer s.close()
	}

	copied := make(chan struct{})
	go func() {
		r.copying.Wait()
		close(copied)
	}()
	select {
	case <-copied:
		return true
	case <-ctx.Done():
	}
	for {
		select {
		case <-r.progress:
		case <-copied:
			return true
		case <-time.After(async.FlushTime):
			return false
		}
	}
}
