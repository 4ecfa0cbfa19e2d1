//go:build unix

package guard

import (
	"context"
	"os"
	"time"

	"highlander/cmd/highlander/internal/guard/guardproc"
	"highlander/cmd/highlander/internal/workdir"
	"highlander/internal/base/retry"
	"highlander/internal/sys/lifefile"
	"highlander/store"
)

// endSessionTimeout is how long a guard tries to end the server session of a dead highlander. Giving up
// is safe, because the session's leases expire by themselves.
const endSessionTimeout = 10 * time.Second

// Main runs the guard and exits, if this process was started as a guard with a [Session]. Otherwise it
// returns at once. (A guard without a Session runs in an init function, and never reaches main.) Call
// Main first in main, and in the TestMain of tests that start guards. openStore connects to the server
// of a Session.
func Main(openStore func(url string) (store.Store, error)) {
	if !guardproc.HasSession() {
		return
	}
	workdir.Init(guardproc.WorkDir()) // the server's URL may contain relative file paths
	endSession(guardproc.Serve(), openStore)
	os.Exit(0)
}

// endSession ends the server session of a highlander that has died, so that other nodes can take over
// its leases at once.
func endSession(session Session, openStore func(url string) (store.Store, error)) {
	if session.Server == "" { // highlander died before it told this guard which session to end
		return
	}
	// A command may still be running if another guard of the group was killed too. Its lease must then
	// be left to expire.
	if lifefile.HasCommands(session.Node) {
		return
	}

	server, err := openStore(session.Server)
	if err != nil { // unlikely, because highlander has opened the same URL
		return
	}
	defer func() { _ = server.Close() }()

	ctx, cancel := context.WithTimeout(context.Background(), endSessionTimeout)
	defer cancel()
	pause := retry.Backoff{First: 10 * time.Millisecond, Max: time.Second}
	for store.EndNode(ctx, server, session.Node) != nil {
		if !pause.Sleep(ctx) {
			return // keep the life file, which still proves the node's death to other nodes on this host
		}
	}
	lifefile.Discard(session.Node)
}
