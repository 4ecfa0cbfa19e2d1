//go:build unix

package guard

import (
	"context"
	"log/slog"
	"os"
)

// maxGuards is the number of commands that a [Group] runs at once before they share guards. A guard
// costs about 2 MB, and wakes ten times a second while it has runs in an embedded cluster.
const maxGuards = 8

// Group has the guards of a node that runs several commands at once. When highlander is killed,
// other nodes take over only once the commands of all of them are gone.
//
// In an embedded cluster, each guard keeps the port open. On a server, each keeps a pipe open in the
// same way, and one more guard, which runs no command, ends the session when that pipe has closed.
type Group struct {
	commandGuards *guardSet
	sessionGuard  *Client // nil without a session
}

// StartGroup returns a group for the Port or the Session of opts. It takes over Port.
func StartGroup(opts Options) (*Group, error) {
	adoptOrphans(opts.Logger)
	port := opts.Port
	var sessionGuardsEnd *os.File
	var err error
	if opts.Session.Server != "" {
		if sessionGuardsEnd, port, err = os.Pipe(); err != nil {
			return nil, err
		}
	}

	// The caller logs the start and the end of a run.
	commandGuards, err := newGuardSet(Options{Logger: slog.New(slog.DiscardHandler), Port: port}, maxGuards)
	if err != nil {
		_ = sessionGuardsEnd.Close() // it may be nil
		return nil, err
	}
	if sessionGuardsEnd == nil {
		return &Group{commandGuards: commandGuards}, nil
	}

	opts.Session.AfterGroup = true
	sessionGuard, err := startClient(Options{Logger: opts.Logger, Session: opts.Session, Port: sessionGuardsEnd})
	if err != nil {
		commandGuards.close()
		return nil, err
	}
	commandGuards.life = sessionGuard.life
	return &Group{commandGuards: commandGuards, sessionGuard: sessionGuard}, nil
}

// Run runs a task, and may be called concurrently. It is like [Client.Run], except that with
// Task.Background, what the main process leaves behind is not stopped until ctx ends, and that daemons
// may outlast ctx.
func (g *Group) Run(ctx context.Context, task Task) (Exit, error) {
	return g.commandGuards.run(ctx, task)
}

// Close ends the group. Call it after the last Run has returned.
func (g *Group) Close() {
	if g.sessionGuard != nil {
		g.sessionGuard.Close()
	}
	g.commandGuards.close()
}
