package node

import (
	"context"
	"log/slog"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/guard"
	"highlander/cmd/highlander/internal/guard/pool"
)

// program runs the user's command under a guard, one run at a time, and never beyond its
// lease. When to run it, and what its exit means, is up to the caller.
type program struct {
	command   guard.Command
	inherited map[int]*os.File // the descriptors that highlander was started with
	patience  time.Duration    // of this node in an embedded cluster
	log       *slog.Logger
	output    *pool.Relay // nil if the command has highlander's streams; set it before startGuard

	guard   *guard.Client // other goroutines use it only while running is set
	running atomic.Bool   // there is, or may be, a command
}

// newProgram may be called once in a process, as it claims the inherited descriptors.
func newProgram(command guard.Command, patience time.Duration, log *slog.Logger) *program {
	return &program{command: command, inherited: guard.ClaimInherited(), patience: patience, log: log}
}

// startGuard starts the guard ahead of the first run, which keeps that off the hand-over's
// critical path. If it succeeds, call close after the last run.
func (p *program) startGuard(opts guard.Options) (err error) {
	opts.Logger = p.log
	opts.Inherited = p.inherited
	p.guard, err = guard.Start(p.output.Attach(opts))
	return err
}

func (p *program) close() { p.guard.Close() }

// run runs the command once, under the lease in ctx. Its results are those of guard.Client.Run.
func (p *program) run(ctx context.Context) (guard.Exit, error) {
	lease, _ := highlander.FromContext(ctx)
	command := p.command
	command.Env = leaseEnviron(lease, p.output.Environ()...)
	p.output.BeginRun()

	p.running.Store(true)
	defer p.running.Store(false)
	return p.guard.Run(ctx, command, commandDeadline(ctx, p.patience))
}

// signal sends sig to the command, if one runs. It may be called concurrently.
func (p *program) signal(sig syscall.Signal) {
	p.output.Resize() // if sig is SIGWINCH, the command is about to ask for the size
	if p.running.Load() {
		p.guard.Signal(sig)
	}
}

// exitJudge turns the exit of one run of a command into an error. Make it before the run.
type exitJudge struct{ oomKillsBefore int }

func newExitJudge() exitJudge { return exitJudge{oomKills()} }

// errorOf returns nil if the command has succeeded, and otherwise an error that matches its exit.
func (j exitJudge) errorOf(exit guard.Exit) error {
	const killed = 128 + int(syscall.SIGKILL) // also the code of a shell whose child was killed
	switch {
	case exit.Code == 0:
		return nil
	case exit.Code == killed && oomKills() > j.oomKillsBefore:
		return oomError{exit}
	}
	return exit
}

// oomError is the exit of a command that the kernel has killed for lack of memory.
type oomError struct{ guard.Exit }

func (e oomError) Error() string { return "the command ran out of memory (OOM kill)" }
func (e oomError) Unwrap() error { return e.Exit }
