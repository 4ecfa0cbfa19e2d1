//go:build unix

package guard

import (
	"context"
	"log/slog"
	"os"
)

// maxGuards is the most guards that a [Group] starts for commands. Further concurrent commands share
// those guards, because each guard uses about 2 MB of memory, and in an embedded cluster wakes ten
// times a second while it runs a command.
const maxGuards = 8

// Group runs several commands at once, under several guards. If highlander is killed, other nodes take
// over only after the commands of all these guards have ended.
//
// In an embedded cluster, each guard ensures that by keeping the node's port open until its commands
// have ended. On a server, each guard keeps the write end of a pipe open instead. An additional guard,
// the sessionGuard, runs no commands. It waits for the end of file on that pipe, and then ends the
// node's server session.
type Group struct {
	commandGuards *guardSet
	sessionGuard  *Client // nil if the node has no server session
}

// StartGroup returns a new group. Of opts it uses only Logger, Port and Session. It closes opts.Port,
// and keeps a duplicate.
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

	// These guards get no logger, because the caller of Run logs the start and the end of each run.
	commandGuards, err := newGuardSet(Options{Logger: slog.New(slog.DiscardHandler), Port: port}, maxGuards)
	if err != nil {
		_ = sessionGuardsEnd.Close() // Close is safe on a nil file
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

// Run runs a task, and may be called concurrently. It differs from [Client.Run] in two ways. If
// task.Background is set, processes that outlive the main process keep running until ctx ends. If
// task.Daemons is set, daemons may keep running after ctx has ended.
func (g *Group) Run(ctx context.Context, task Task) (Exit, error) {
	return g.commandGuards.run(ctx, task)
}

// Close kills the group's guards. Call it after the last Run has returned.
func (g *Group) Close() {
	if g.sessionGuard != nil {
		g.sessionGuard.Close()
	}
	g.commandGuards.close()
}
