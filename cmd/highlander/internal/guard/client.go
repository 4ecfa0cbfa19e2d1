//go:build unix

package guard

import (
	"context"
	"errors"
	"syscall"
	"time"

	"highlander/cmd/highlander/internal/guard/guardproc"
	"highlander/internal/sys/lifefile"
)

// Client is highlander's side of one guard: it runs commands, one at a time.
type Client struct{ *guardSet }

// Start starts a guard. It takes a few milliseconds, and is meant to be called while there is nothing
// to run yet. On Linux it makes this process a subreaper.
//
// With a Session it creates the life file of the node, so call it before the node competes for a lease.
// The node closes that file. Such a guard takes as long to start as highlander does. Only the first Run
// waits for that, since a restarted node may have to prove the death of its predecessor.
func Start(opts Options) (*Client, error) {
	adoptOrphans(opts.Logger)
	return startClient(opts)
}

func startClient(opts Options) (*Client, error) {
	set, err := newGuardSet(opts, 1)
	if err != nil {
		return nil, err
	}
	c := &Client{set}
	p, err := c.choose()
	if err == nil {
		<-p.spawned
		err = p.spawnErr
	}
	if err != nil {
		c.Close()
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
	for _, p := range c.all() {
		p.send(guardproc.Message{Kind: guardproc.MsgSignal, Signal: sig})
	}
}

// Close kills the guard, so that highlander itself has to end Options.Session. Call it last, after Run.
func (c *Client) Close() { c.close() }

// Run runs cmd and returns when nothing of it is left: no process it forked, directly or
// not. When ctx ends, or when the main process has ended and left others behind, the
// command gets cmd.StopSignal, and SIGKILL after cmd.Shutdown.
//
// deadline is called every 100 ms on another goroutine, and must not block. The guard kills the
// command at that time, even if highlander is frozen, and does not start a command later.
//
// The error is nil if the command was started and ended, in whatever way: Exit says how,
// and ctx whether it was told to. Otherwise it is ErrDeadline, ErrGuardDied, the cause of
// ctx if that ended first, or an *exec.Error if the command cannot be started. With
// ErrDeadline and ErrGuardDied, Exit says how the command ended. After ErrGuardDied the
// next Run starts a new guard, or returns why it cannot.
func (c *Client) Run(ctx context.Context, cmd Command, deadline func() time.Time) (Exit, error) {
	return c.run(ctx, Task{Command: cmd, Deadline: deadline, Output: c.opts.Output, ErrorOutput: c.opts.ErrorOutput, KeepInput: c.opts.KeepInput})
}
