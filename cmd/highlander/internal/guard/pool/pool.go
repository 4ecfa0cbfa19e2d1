// Package pool runs the commands of "highlander cron", and handles the output of all guarded commands.
//
// A [Pool] runs any number of commands at once, under the guards of a [guard.Group], and either logs
// their output or copies it to highlander's streams. Each run has its own pipes (input.go, output.go).
// The output is copied to the log or to a stream (sink.go). As under cron, a process that a command
// starts in the background keeps running after the main process has exited. It stays under the guard,
// and the run is not finished until it has ended, unless it is a daemon: see [guard.Daemons].
//
// A command that runs repeatedly under one [guard.Client] needs no Pool, and keeps the same pipes for
// all its runs (source.go). A [Relay] copies the output of the command of "highlander serve" or
// "highlander run" to highlander's streams, and a [Capture] collects the output of a check.
//
// A [Tail] keeps the last lines of a run's output, which are shown with the run's failure.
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

// maxBacklog is how many finished runs may still have output waiting because nobody reads highlander's
// output. The number is limited because each such run keeps its pipes open. The remaining output of
// further runs is dropped.
const maxBacklog = 100

// Options configure [Start].
type Options struct {
	// Guard has the node's Port or Session, for [guard.StartGroup]. Start closes Port.
	Guard guard.Options

	// Logger receives the pool's warnings, and must not block.
	Logger *slog.Logger

	// Output receives a log record for each line that a command prints, and may block. If it is nil,
	// commands use highlander's standard streams, except as described at Request.Tail.
	Output *slog.Logger

	// Stdout and Stderr receive the output that is not logged: see Request.RawOutput and Request.Tail.
	// Other code, such as the log, may write to Stderr too, provided that Stderr does not interleave
	// concurrent writes. An [os.File] does not.
	Stdout, Stderr io.Writer
}

// Request is one run of a command.
type Request struct {
	ID      string    // the job's id, for the log
	Tick    time.Time // the run's scheduled time, for the log
	Command guard.Command
	Input   string // if not empty, the command's standard input

	// RawOutput copies the output to Options.Stdout and Options.Stderr instead of logging it. Whole
	// lines are copied, so that concurrent runs do not mix their output within a line. It has no
	// effect if Options.Output is nil.
	RawOutput bool

	// Tail, if set, receives the last lines of the output. The command then always writes to pipes. If
	// Options.Output is nil, those pipes are copied unchanged to Options.Stdout and Options.Stderr.
	Tail *Tail

	// Deadline returns the time at which the guard kills all processes of the command: see
	// [guard.Client.Run]. It is called periodically on another goroutine than Run's, and must not
	// block.
	Deadline func() time.Time

	// These fields have the same meaning as in [guard.Task]. The callbacks run on the goroutine that
	// called Run. When Background or Daemons.Detach is called, Tail has received all output so far.
	Started    func(pid int)
	Hanging    func()
	Background func(guard.Exit)
	Daemons    *guard.Daemons
}

// Pool runs commands. Its methods may be called concurrently.
type Pool struct {
	group          *guard.Group
	log            *slog.Logger
	output         *logSink      // nil if commands use highlander's standard streams
	stdout, stderr *rawSink      // the same value twice if both streams are the same file
	backlog        chan struct{} // limits the finished runs whose output is still being copied to maxBacklog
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
		info, _ := file.Stat() // info is nil if w is not a file, and SameFile then returns false
		return info
	}
	return os.SameFile(stat(a), stat(b))
}

// Run runs a command, and returns when all its processes have ended. When ctx ends, all processes
// except daemons get the stop signal, and SIGKILL after Command.Shutdown. Run returns the same results
// as [guard.Client.Run].
func (p *Pool) Run(ctx context.Context, req Request) (guard.Exit, error) {
	in, err := openInput(req.Input)
	if err != nil {
		return guard.Exit{}, err
	}
	defer in.close()
	out, err := p.openOutput(req)
	if err != nil {
		return guard.Exit{}, err
	}
	defer p.finishOutput(out)

	task := guard.Task{
		Command:     req.Command,
		Input:       in.reader,
		Output:      out.stdout,
		ErrorOutput: out.stderr,
		KeepInput:   p.output == nil,
		Deadline:    req.Deadline,
		Started: func(pid int) {
			out.closeWriters() // the command has its own copies now; this halves the open files per run
			if req.Started != nil {
				req.Started(pid)
			}
		},
		Hanging: req.Hanging,
		Logger:  p.log.With("id", out.run.id, "tick", out.run.tick),
	}
	if req.Background != nil {
		task.Background = func(exit guard.Exit) {
			out.completeTail()
			req.Background(exit)
		}
	}
	if req.Daemons != nil {
		task.Daemons = new(*req.Daemons)
		task.Daemons.Detach = func(exit guard.Exit) context.Context {
			out.completeTail()
			return req.Daemons.Detach(exit)
		}
	}
	return p.group.Run(ctx, task)
}

// Close kills the pool's guards, and waits up to [async.FlushTime] for the remaining output to be
// copied.
func (p *Pool) Close() {
	p.group.Close()
	async.Call(p.copying.Wait, async.FlushTime)
}
