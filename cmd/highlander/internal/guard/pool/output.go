package pool

import (
	"context"
	"io"
	"os"
	"sync"
	"time"

	"highlander/internal/base/async"
)

// output has the pipes to which the command of one run writes. If the log or stream to which a pipe is
// copied is slow, the pipe fills up, and the command blocks.
type output struct {
	run            runName
	tail           *Tail
	stdout, stderr *os.File // the write ends; stderr is nil if both streams share one pipe
	sources        []*source

	copying sync.WaitGroup
	ctx     context.Context // canceled by drop, to discard the output that is not copied yet
	drop    context.CancelFunc
}

// runName identifies a run in the log.
type runName struct{ id, tick string }

// sink is a destination for the output of runs.
type sink interface {
	// copy reads a run's pipe and writes the data to the destination, until the end of file or until
	// ctx ends.
	copy(ctx context.Context, run runName, pipe io.Reader)
}

// openOutput opens the pipes that a run needs, if any, and starts to copy from them. If it succeeds,
// call finishOutput after the run.
func (p *Pool) openOutput(req Request) (out *output, err error) {
	out = &output{run: runName{req.ID, req.Tick.Format(time.RFC3339)}, tail: req.Tail}
	out.ctx, out.drop = context.WithCancel(context.Background())

	switch {
	case p.output == nil && req.Tail == nil:
	case p.output == nil:
		err = out.pipeBoth(directSink{p.stdout.w}, directSink{p.stderr.w})
	case req.RawOutput:
		err = out.pipeBoth(p.stdout, p.stderr)
	default:
		err = out.pipeBoth(p.output, p.output)
	}
	if err != nil {
		p.finishOutput(out)
		return nil, err
	}
	return out, nil
}

// pipeBoth opens pipes for standard output and standard error. If both go to the same sink, they share
// one pipe, which preserves the order of the command's writes.
func (o *output) pipeBoth(stdout, stderr sink) (err error) {
	stdoutTail, stderrTail := o.tail.writers()
	if o.stdout, err = o.pipeTo(stdout, stdoutTail); err == nil && stderr != stdout {
		o.stderr, err = o.pipeTo(stderr, stderrTail)
	}
	return err
}

func (o *output) pipeTo(s sink, tail io.Writer) (*os.File, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	pipe := &source{read: r, tail: tail}
	o.sources = append(o.sources, pipe)
	o.copying.Go(func() {
		closePipe := func() { _ = r.Close() }
		defer closePipe()
		defer context.AfterFunc(o.ctx, closePipe)()
		s.copy(o.ctx, o.run, pipe)
	})
	return w, nil
}

// completeTail adds the output that is still in the pipes to the tail, without waiting for the sinks.
// Call it before the tail is used for the run's result.
func (o *output) completeTail() {
	for _, s := range o.sources {
		s.readAhead(false)
	}
}

// closeWriters closes highlander's copies of the pipes' write ends. It is safe if they are nil or
// already closed.
func (o *output) closeWriters() { _, _ = o.stdout.Close(), o.stderr.Close() }

// finishOutput waits up to FlushTime until the output of a finished run has been copied. Copying takes
// longer if nobody reads highlander's output, or if the command has passed its pipe to an unrelated
// process that keeps it open. The job must not wait for that, so the copying then continues in the
// background. If maxBacklog runs are already in that state, the remaining output is dropped.
func (p *Pool) finishOutput(out *output) {
	out.closeWriters()
	copied := make(chan struct{})
	p.copying.Go(func() {
		out.copying.Wait()
		out.drop()
		close(copied)
	})

	select {
	case <-copied:
		return
	case <-time.After(async.FlushTime):
		out.completeTail()
	}

	select {
	case p.backlog <- struct{}{}:
		p.copying.Go(func() {
			<-copied
			<-p.backlog
		})
	default:
		out.drop()
		p.log.Warn("dropping the output of a run: the output of highlander is not being read", "id", out.run.id, "tick", out.run.tick)
	}
}
