package main

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/guard"
)

const (
	// Where leases do not expire, the guard kills the command this long after it last
	// heard of highlander. Other nodes give a frozen highlander up after 2.2 s at the
	// earliest: they suspect it after 0.4 s, wait 0.8 s, and ask it for another second.
	frozenAfter = 1800 * time.Millisecond

	// Where leases expire, the command is killed this long before another node may start:
	// the guard has to be scheduled, and the kernel has to tear down processes that may be
	// many and large. On two cores with a load of 25, the last of 32 processes was gone
	// 153 ms after its deadline, and 380 ms without a cgroup (BenchmarkDeadlineToGone of
	// the guard).
	killMargin = 400 * time.Millisecond
)

// program runs the user's command under a guard, one run at a time, and never beyond its
// lease. When to run it, and what its exit means, is up to the caller.
type program struct {
	command guard.Command
	log     *slog.Logger

	guard   *guard.Client // other goroutines use it only while running is set
	running atomic.Bool   // there is, or may be, a command
}

func newProgram(command guard.Command, log *slog.Logger) *program {
	return &program{command: command, log: log}
}

// startGuard starts the guard ahead of the first run, which keeps that off the hand-over's
// critical path. If it succeeds, call close after the last run.
func (p *program) startGuard(opts guard.Options) (err error) {
	opts.Logger = p.log
	p.guard, err = guard.Start(opts)
	return err
}

func (p *program) close() { p.guard.Close() }

// run runs the command once, under the lease in ctx. Its results are those of guard.Client.Run.
func (p *program) run(ctx context.Context) (guard.Exit, error) {
	lease, _ := highlander.FromContext(ctx)
	command := p.command
	command.Env = environ(lease)

	p.running.Store(true)
	defer p.running.Store(false)
	return p.guard.Run(ctx, command, func() time.Time { return deadline(lease.Expires()) })
}

// signal sends sig to the command, if one runs. It may be called concurrently.
func (p *program) signal(sig syscall.Signal) {
	if p.running.Load() {
		p.guard.Signal(sig)
	}
}

// environ returns the environment of a command that runs under a lease.
func environ(lease highlander.LeaseInfo) []string {
	env := append(os.Environ(),
		"HIGHLANDER_ID="+lease.ID,
		"HIGHLANDER_NODE="+lease.Node,
		"HIGHLANDER_TOKEN="+strconv.FormatUint(lease.Token(), 10),
	)
	return (&exec.Cmd{Env: env}).Environ() // drops the values of an outer highlander
}

// deadline returns when the guard has to kill the command, unless it gets a later deadline first.
// leaseEnd is zero in an embedded cluster, whose leases do not expire.
func deadline(leaseEnd time.Time) time.Time {
	if leaseEnd.IsZero() {
		return time.Now().Add(frozenAfter)
	}
	return leaseEnd.Add(-killMargin)
}
