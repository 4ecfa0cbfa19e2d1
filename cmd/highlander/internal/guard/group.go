//go:build unix

package guard

import (
	"context"
	"log/slog"
	"os"
	"time"

	"highlander/cmd/highlander/internal/guard/guardproc"
)

// Group has the guards of a node that runs several commands at once. When highlander is killed,
// other nodes take over only once the commands of all of them are gone.
//
// In an embedded cluster, each guard keeps the port open. On a server, each keeps a pipe open in the
// same way, and one more guard, which runs no command, ends the session when that pipe has closed.
type Group struct {
	opts   Options // of each guard
	keeper *Client // nil without a session
}

// StartGroup returns a group for the Port or the Session of opts. It takes over Port.
func StartGroup(opts Options) (*Group, error) {
	if opts.Session.Server == "" {
		return &Group{opts: opts}, nil
	}

	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	opts.Session.AfterGroup = true
	keeper, err := Start(Options{Logger: opts.Logger, Session: opts.Session, Port: r})
	if err != nil {
		_ = w.Close()
		return nil, err
	}
	return &Group{opts: Options{Logger: opts.Logger, Port: w}, keeper: keeper}, nil
}

// Run runs a task under a guard of its own, and may be called concurrently. It is like [Client.Run],
// except that with Task.Background, what the main process leaves behind is not stopped until ctx ends.
func (g *Group) Run(ctx context.Context, task Task) (Exit, error) {
	deadline := guardproc.InstantOf(task.Deadline())
	var client *Client
	started := make(chan error, 1)
	go func() {
		var err error
		client, err = g.start(task)
		started <- err
	}()

	// The start of a guard may take longer than the first deadline allows.
	for check := time.Tick(guardproc.CheckInterval); ; {
		select {
		case err := <-started:
			if err != nil {
				return Exit{}, err
			}
			defer client.Close()
			return client.run(ctx, task, deadline)
		case <-check:
			if next, ok := nextDeadline(deadline, task.Deadline); ok {
				deadline = next
			}
		}
	}
}

func (g *Group) start(task Task) (*Client, error) {
	opts := g.opts
	opts.Logger = slog.New(slog.DiscardHandler) // the caller logs the start and the end of a run
	opts.Output, opts.ErrorOutput, opts.KeepInput = task.Output, task.ErrorOutput, task.KeepInput
	if opts.Port != nil {
		opts.Port = duplicate(opts.Port)
	}
	client, err := Start(opts)
	if err == nil && g.keeper != nil {
		client.life = g.keeper.life
	}
	return client, err
}

// Close ends the group. Call it after the last Run has returned.
func (g *Group) Close() {
	if g.keeper != nil {
		g.keeper.Close()
	}
	_ = g.opts.Port.Close() // Port may be nil
}
