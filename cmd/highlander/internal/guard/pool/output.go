package pool

import (
	"context"
	"io"
	"os"
	"sync"
	"time"

	"highlander/internal/base/async"
)

// output has the pipes of one run. A command that fills one waits until the sink takes more.
type output struct {
	run            runName
	tail           *Tail
	stdout, stderr *os.File // for the command; stderr is nil if one pipe takes both

	copying sync.WaitGroup
	ctx     context.Context // ends when the rest of the output is dropped
	drop    context.CancelFunc
}

// runName identifies a run in the log.
type runName struct{ id, tick string }

// sink is where the output of runs goes.
type sink interface {
	// copy copies from the pipe of a run until that ends, or until ctx does.
	copy(ctx context.Context, run runName, pipe io.Reader)
}

// openOutput starts to copy the output of a run. If it succeeds, call finishOutput after the run.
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

// pipeBoth opens the pipes. One takes both streams if their sinks are the same, which keeps their order.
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
	o.copying.Go(func() {
		closePipe := func() { _ = r.Close() }
		defer closePipe()
		defer context.AfterFunc(o.ctx, closePipe)()
		s.copy(o.ctx, o.run, io.TeeReader(r, tail))
	})
	return w, nil
}

// closeWriters closes highlander's copies of the command's ends. They may be nil, or closed already.
func (o *output) closeWriters() { _, _ = o.stdout.Close(), o.stderr.Close() }

// finishOutput waits until the output of a run that has ended is copied. If nobody reads it, or a
// process elsewhere was handed the pipe, the job must not wait: the copy then continues in the backlog.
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
