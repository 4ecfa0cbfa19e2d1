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

// Relay passes on the output of a command that runs again and again under one guard, and keeps the
// end of it. The output is not changed, and a command that prints faster than highlander's output is
// read has to wait. Nothing else waits for that reader, except for [Relay.Close].
//
// If highlander is killed, what it has not passed on yet is lost. A nil Relay leaves highlander's
// own streams to the command.
type Relay struct {
	stdout, stderr *os.File // for the command; they may be the same
	env            []string
	tail           Tail
	sources        []*source
	progress       chan struct{} // gets an element after each write
	copying        sync.WaitGroup
}

// StartRelay starts to pass output on to highlander's streams. If it succeeds, call [Relay.Close].
func StartRelay(stdout, stderr *os.File) (_ *Relay, err error) {
	r := &Relay{progress: make(chan struct{}, 1)}
	r.stderr, err = r.open(stderr, &r.tail.stderr)
	r.stdout = r.stderr // one stream takes both if they lead to the same place, which keeps their order
	if err == nil && !isSameFile(stdout, stderr) {
		r.stdout, err = r.open(stdout, &r.tail.stdout)
	}
	if err != nil {
		r.Close(context.Background()) // nothing has been printed
		return nil, err
	}
	return r, nil
}

// open returns the file that stands in for one of highlander's streams. For a terminal that is a
// terminal too, as programs would otherwise buffer their output and drop its colours.
func (r *Relay) open(stream *os.File, tail *streamTail) (*os.File, error) {
	var read, write *os.File
	var err error
	if term.IsTerminal(int(stream.Fd())) {
		if read, write, err = openTerminalLike(stream); err != nil {
			return stream, nil //nolint:nilerr // seeing the output matters more than keeping its end
		}
	} else if read, write, err = os.Pipe(); err != nil {
		return nil, err
	}

	s := &source{read: read, write: write, stream: stream, tail: tail, progress: r.progress}
	r.sources = append(r.sources, s)
	r.env = append(r.env, journalEnviron(stream, write)...)
	r.copying.Go(func() { _, _ = io.Copy(directSink{stream}, s) }) // it ends only at Close
	return write, nil
}

// Attach returns opts for a guard whose commands write to the relay.
func (r *Relay) Attach(opts guard.Options) guard.Options {
	if r != nil {
		opts.Output, opts.ErrorOutput, opts.KeepInput = r.stdout, r.stderr, true
	}
	return opts
}

// Environ returns the variables that the command needs in place of highlander's.
func (r *Relay) Environ() []string {
	if r == nil {
		return nil
	}
	return r.env
}

// BeginRun forgets the output of earlier runs.
func (r *Relay) BeginRun() {
	if r != nil {
		r.readAhead()
		r.tail.reset()
	}
}

// journalPriority matches the prefix with which a program gives a line its priority in the journal.
var journalPriority = regexp.MustCompile(`(?m)^<[0-7]>`)

// Tail returns the end of what the command has printed up to now in this run. It does not block, and
// may be called concurrently.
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

// Resize gives the command's terminal, if it has one, the current size of highlander's.
func (r *Relay) Resize() {
	if r == nil {
		return
	}
	for _, s := range r.sources {
		copyTerminalSize(s.write, s.stream)
	}
}

// Close passes on what has been printed up to now, and reports whether that was all of it. Once ctx
// has ended, it gives up on a reader that pauses. It does not wait for a process elsewhere that was
// handed a pipe.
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
