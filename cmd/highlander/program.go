package main

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/guard"
	"highlander/gossip"
)

const (
	// defaultPatience is much shorter than the library's: the guard kills the command of a
	// frozen highlander, so other nodes can take over early without an overlap.
	defaultPatience = 3 * time.Second

	// In an embedded cluster, the guard kills the command this long before the patience of a
	// frozen highlander is up. With the default patience that is after 1.8 s, and nodes of
	// releases that know no patience take over after 2.2 s at the earliest.
	patienceMargin = 1200 * time.Millisecond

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
	command   guard.Command
	inherited map[int]*os.File // the descriptors that highlander was started with
	patience  time.Duration    // of this node in an embedded cluster
	log       *slog.Logger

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
	return p.guard.Run(ctx, command, func() time.Time { return deadline(lease.Expires(), p.patience) })
}

// signal sends sig to the command, if one runs. It may be called concurrently.
func (p *program) signal(sig syscall.Signal) {
	if p.running.Load() {
		p.guard.Signal(sig)
	}
}

// environ returns the environment of a command that runs under a lease, with more variables. It
// lacks the key of the cluster.
func environ(lease highlander.LeaseInfo, more ...string) []string {
	return environFrom(os.Environ(), lease, more...)
}

// environFrom is environ for a command that inherits only the given variables. It modifies inherited.
func environFrom(inherited []string, lease highlander.LeaseInfo, more ...string) []string {
	isKey := func(variable string) bool { return strings.HasPrefix(variable, gossip.KeyEnv+"=") }
	env := append(append(slices.DeleteFunc(inherited, isKey), more...),
		"HIGHLANDER_ID="+lease.ID,
		"HIGHLANDER_NODE="+lease.Node,
		"HIGHLANDER_TOKEN="+strconv.FormatUint(lease.Token(), 10),
	)
	return (&exec.Cmd{Env: env}).Environ() // drops the values of an outer highlander
}

// deadline returns when the guard has to kill the command, unless it gets a later deadline first.
// leaseEnd is zero in an embedded cluster, whose leases do not expire.
func deadline(leaseEnd time.Time, patience time.Duration) time.Time {
	if leaseEnd.IsZero() {
		return time.Now().Add(frozenAfter(patience))
	}
	return leaseEnd.Add(-killMargin)
}

// frozenAfter returns how long the guard lets the command of a silent highlander live in an
// embedded cluster. A patience below the default makes no take-over faster.
func frozenAfter(patience time.Duration) time.Duration {
	return max(patience, defaultPatience) - patienceMargin
}
