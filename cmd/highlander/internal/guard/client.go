//go:build unix

package guard

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"
	"time"

	"highlander/cmd/highlander/internal/guard/guardproc"
	"highlander/internal/sys/lifefile"
)

// errCannotStopUser refuses a command that the guard could start, but not stop.
var errCannotStopUser = errors.New("to run a command as another user, highlander must be root with CAP_KILL, CAP_SETUID and CAP_SETGID")

// Client is highlander's side of a guard: it runs commands, one at a time.
type Client struct {
	opts    Options
	process atomic.Pointer[guardProcess] // only Start and Run replace it
	life    *lifefile.File               // of the node; nil if it has none
}

// Start starts a guard. It takes a few milliseconds, and is meant to be called while there is nothing
// to run yet. On Linux it makes this process a subreaper.
//
// With a Session it creates the life file of the node, so call it before the node competes for a lease.
// The node closes that file. Such a guard takes as long to start as highlander does. Only the first Run
// waits for that, since a restarted node may have to prove the death of its predecessor.
func Start(opts Options) (*Client, error) {
	if err := guardproc.BecomeSubreaper(); err != nil {
		return nil, err
	}
	if opts.Port != nil {
		defer opts.Port.Close()
		opts.Port = duplicate(opts.Port)
	}
	c := &Client{opts: opts}
	p, err := c.startGuard()
	if err != nil {
		return nil, err
	}

	if opts.Session.Server == "" {
		p.awaitReady()
	} else if c.life, err = lifefile.Create(opts.Session.Node); err != nil && !errors.Is(err, errors.ErrUnsupported) {
		opts.Logger.Info("this node has no life file, so its host cannot prove its death", "error", err)
	}
	return c, nil
}

// Signal sends sig to the main process of the command, if one runs. SIGKILL kills all of
// the command. Signal may be called concurrently with Run.
func (c *Client) Signal(sig syscall.Signal) {
	c.process.Load().send(guardproc.Message{Kind: guardproc.MsgSignal, Signal: sig})
}

// Close kills the guard, so that highlander itself has to end Options.Session. Call it last, after Run.
func (c *Client) Close() {
	p := c.process.Load()
	p.kill()
	for range p.reports { // until it is gone
	}
	_ = c.opts.Port.Close() // Port may be nil
}

// Run runs cmd and returns when nothing of it is left: no process it forked, directly or
// not. When ctx ends, or when the main process has ended and left others behind, the
// command gets cmd.StopSignal, and SIGKILL after cmd.Shutdown.
//
// Run calls deadline every 100 ms, and sends the result to the guard if it has changed. The guard
// kills the command at that time, even if highlander is frozen, and does not start a command later.
//
// The error is nil if the command was started and ended, in whatever way: Exit says how,
// and ctx whether it was told to. Otherwise it is ErrDeadline, ErrGuardDied, the cause of
// ctx if that ended first, or an *exec.Error if the command cannot be started. With
// ErrDeadline and ErrGuardDied, Exit says how the command ended. After ErrGuardDied the
// next Run starts a new guard, or returns why it cannot.
func (c *Client) Run(ctx context.Context, cmd Command, deadline func() time.Time) (Exit, error) {
	// The deadline is read before a new guard is started, as highlander may be frozen then.
	return c.run(ctx, Task{Command: cmd, Deadline: deadline}, guardproc.InstantOf(deadline()))
}

// run runs a task with the given first deadline.
func (c *Client) run(ctx context.Context, task Task, deadline guardproc.Instant) (Exit, error) {
	cmd := task.Command
	if ctx.Err() != nil {
		return Exit{}, context.Cause(ctx)
	}
	if cmd.User != nil && int(cmd.User.UID) != os.Geteuid() && !maySignalOthers() {
		return Exit{}, &exec.Error{Name: cmd.Path, Err: errCannotStopUser}
	}
	paths, err := searchPaths(cmd.Path)
	if err != nil {
		return Exit{}, &exec.Error{Name: cmd.Path, Err: err}
	}

	p, err := c.readyGuard()
	if err != nil {
		return Exit{}, err
	}
	link, err := c.life.AddCommand()
	if err != nil {
		return Exit{}, err
	}
	defer func() { _ = os.Remove(link) }() // the guard has done that, unless it was killed
	cgroup := newCgroup(c.opts.Logger)
	defer cgroup.Remove()

	r := &commandRun{task: task, guard: p, cgroup: cgroup, log: c.opts.Logger, deadline: deadline}
	r.start(paths, link)
	return r.wait(ctx, p.reports)
}

// readyGuard returns the guard once it takes orders. It replaces a guard that has died.
func (c *Client) readyGuard() (*guardProcess, error) {
	p := c.process.Load()
	p.awaitReady()
	select {
	case <-p.reports: // closed: between commands a guard reports nothing
	default:
		return p, nil
	}

	p, err := c.startGuard()
	if err != nil {
		return nil, err
	}
	p.awaitReady()
	return p, nil
}
