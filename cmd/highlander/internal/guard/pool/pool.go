// Package pool runs the commands of "highlander cron": any number at once, under the guards of a
// [guard.Group], with their output logged or passed through.
//
// As under cron, what a command starts in the background keeps running when its main process has
// ended. It stays under the guard, and belongs to the run until it is gone, unless it is a daemon.
//
// The one command of "highlander serve" needs no pool. A [Relay] passes its output through.
package pool

import (
	"context"
	"io"
	"log/slog"
	"os"
	"sync"
	"time"

	"highlander/cmd/highlander/internal/guard"
	"highlander/internal/base/async"
)

// maxBacklog is the number of ended runs whose output may wait for a reader that is stuck. Each
// holds pipes. The output of further runs is dropped.
const maxBacklog = 100

// Options go with [Start].
type Options struct {
	// Guard has the Port or the Session of the node. The pool takes over Port.
	Guard guard.Options

	// Logger takes the pool's warnings, and must not block.
	Logger *slog.Logger

	// Output logs what commands print, and may block. If it is nil, commands have highlander's
	// own standard streams.
	Output *slog.Logger

	// Stdout and Stderr take the output of requests with RawOutput. Stderr may have other
	// writers, such as the log, if it keeps concurrent writes apart as an [os.File] does.
	Stdout, Stderr io.Writer
}

// Request is one run of a command.
type Request struct {
	ID      string    // of the job, for the log
	Tick    time.Time // of the run, for the log
	Command guard.Command

	// RawOutput passes the output through instead of logging it. Lines of different runs are
	// not interleaved.
	RawOutput bool

	// Tail, if set, gets the end of the output. A command that would have highlander's own output
	// streams then has pipes, which are copied to those.
	Tail *Tail

	// Deadline returns when all processes of the command are killed: see [guard.Client.Run].
	// It is not called on the goroutine of Run, and must not block.
	Deadline func() time.Time

	// These are as in [guard.Task]. Their functions are called on the goroutine of Run.
	Started    func(pid int)
	Hanging    func()
	Background func(guard.Exit)
	Daemons    *guard.Daemons
}

// Pool runs commands. Its methods may be called concurrently.
type Pool struct {
	group          *guard.Group
	log            *slog.Logger
	output         *logSink      // nil: commands have highlander's streams
	stdout, stderr *rawSink      // the same if they lead to the same place
	backlog        chan struct{} // a semaphore of maxBacklog
	copying        sync.WaitGroup
}

// Start returns a pool. Call [Pool.Close] after the last run.
func Start(opts Options) (*Pool, error) {
	opts.Guard.Logger = opts.Logger
	group, err := guard.StartGroup(opts.Guard)
	if err != nil {
		return nil, err
	}

	p := &Pool{group: group, log: opts.Logger, backlog: make(chan struct{}, maxBacklog)}
	if opts.Output != nil {
		p.output = &logSink{lock: newCancelableLock(), log: opts.Output}
	}
	p.stderr = &rawSink{lock: newCancelableLock(), w: opts.Stderr, shared: true}
	p.stdout = &rawSink{lock: newCancelableLock(), w: opts.Stdout}
	if isSameFile(opts.Stdout, opts.Stderr) {
		p.stdout = p.stderr
	}
	return p, nil
}

func isSameFile(a, b io.Writer) bool {
	stat := func(w io.Writer) os.FileInfo {
		file, _ := w.(*os.File)
		info, _ := file.Stat() // a nil file has no info, and that is the same as nothing
		return info
	}
	return os.SameFile(stat(a), stat(b))
}

// Run runs a command, and returns when nothing of it is left. When ctx ends, all its processes but the
// daemons get the stop signal, and SIGKILL after Command.Shutdown. The results are those of
// [guard.Client.Run].
func (p *Pool) Run(ctx context.Context, req Request) (guard.Exit, error) {
	out, err := p.openOutput(req)
	if err != nil {
		return guard.Exit{}, err
	}
	defer p.finishOutput(out)

	return p.group.Run(ctx, guard.Task{
		Command:     req.Command,
		Output:      out.stdout,
		ErrorOutput: out.stderr,
		KeepInput:   p.output == nil,
		Deadline:    req.Deadline,
		Started: func(pid int) {
			out.closeWriters() // halves the open files of a run
			if req.Started != nil {
				req.Started(pid)
			}
		},
		Hanging:    req.Hanging,
		Background: req.Background,
		Daemons:    req.Daemons,
		Logger:     p.log.With("id", out.run.id, "tick", out.run.tick),
	})
}

// Close ends the pool. It waits only briefly for output that nobody reads.
func (p *Pool) Close() {
	p.group.Close()
	async.Call(p.copying.Wait, async.FlushTime)
}
