//go:build unix

package guard

import (
	"io"
	"os"
)

// Group starts the guards of a node that runs several commands at once. When highlander is killed,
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

// Start starts a guard with an Options.Output, which may be nil. It may be called concurrently.
func (g *Group) Start(output *os.File) (*Client, error) {
	opts := g.opts
	opts.Output = output
	if opts.Port != nil {
		opts.Port = duplicate(opts.Port)
	}
	return Start(opts)
}

// Close ends the group. Close its clients first.
func (g *Group) Close() {
	if g.keeper != nil {
		g.keeper.Close()
	}
	_ = g.opts.Port.Close() // Port may be nil
}

// awaitGroup returns when highlander and all other guards have closed the pipe.
func awaitGroup() {
	pipe := os.NewFile(fdPort, "group")
	_, _ = io.Copy(io.Discard, pipe)
	_ = pipe.Close()
}
