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

// Client runs commands under one guard process, one command at a time.
type Client struct{ *guardSet }

// Start starts a guard process. That takes a few milliseconds, so call Start ahead of time, before
// there is a command to run. On Linux, Start also makes this process a subreaper.
//
// If opts has a Session, Start creates the node's life file (see package lifefile), so call it before
// the node competes for a lease. The node closes that file, not the Client. A guard with a Session
// needs the packages that connect to servers, so it runs the init functions of all packages, and takes
// as long to start as highlander itself. Start does not wait until such a guard is ready; only the
// first Run does. Waiting would delay the take-over after a crash: a restarted node may be the only
// one that can prove, from the old life file, that its previous process has died, and it does so only
// after Start has returned.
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

// Signal sends sig to the main process of the command, if a command is running. SIGKILL goes to all
// processes of the command. Signal may be called concurrently with Run.
func (c *Client) Signal(sig syscall.Signal) {
	for _, p := range c.all() {
		p.send(guardproc.Message{Kind: guardproc.MsgSignal, Signal: sig})
	}
}

// Close kills the guard. The guard then does not end Options.Session, so the caller must end it. Call
// Close after the last Run has returned.
func (c *Client) Close() { c.close() }

// Run runs cmd, and returns when the command and all its descendants have ended. When ctx ends, or when
// the main process exits and leaves other processes behind without Options.Background, the command gets
// cmd.StopSignal, and SIGKILL after cmd.Shutdown.
//
// deadline returns the time at which the guard kills the command, even if highlander is frozen. The
// guard does not start a command after that time either. Run calls deadline before it checks ctx.
// deadline is then called every 100 ms on another goroutine, and must not block in those calls.
//
// The error is nil if the command was started and has ended, with any exit status. Exit has that
// status, and ctx.Err tells whether the command was told to stop. Otherwise the error is ErrDeadline,
// ErrGuardDied, the cause of ctx if ctx had ended before the call, an *exec.Error if the command
// cannot be started, or the error from linking the life file. Exit is also valid with ErrDeadline and
// ErrGuardDied. After ErrGuardDied, the next Run starts a new guard, or returns the error of that
// attempt.
func (c *Client) Run(ctx context.Context, cmd Command, deadline func() time.Time) (Exit, error) {
	o := c.opts
	return c.run(ctx, Task{Command: cmd, Deadline: deadline, Output: o.Output, ErrorOutput: o.ErrorOutput, KeepInput: o.KeepInput, Background: o.Background})
}
