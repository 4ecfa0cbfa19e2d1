//go:build unix

package guard

import (
	"context"
	"os"
	"time"

	"highlander/cmd/highlander/internal/guard/guardproc"
	"highlander/internal/base/retry"
	"highlander/internal/sys/lifefile"
	"highlander/store"
)

// endSessionTimeout is how long to try to end the session. Its leases expire by themselves.
const endSessionTimeout = 10 * time.Second

// Main becomes a guard in a process that was started as one with a [Session], and does not return
// then. Other guards never get as far as main. Call it first thing in main, and in TestMain of
// tests that start guards. openStore opens the server of a Session.
func Main(openStore func(url string) (store.Store, error)) {
	if !guardproc.HasSession() {
		return
	}
	endSession(guardproc.Serve(), openStore)
	os.Exit(0)
}

func endSession(session Session, openStore func(url string) (store.Store, error)) {
	if session.Server == "" { // highlander died before it had named the session
		return
	}
	if lifefile.HasCommands(session.Node) { // another guard of the group was killed too
		return
	}

	server, err := openStore(session.Server)
	if err != nil { // unlikely: highlander has opened the same URL
		return
	}
	defer func() { _ = server.Close() }()

	ctx, cancel := context.WithTimeout(context.Background(), endSessionTimeout)
	defer cancel()
	pause := retry.Backoff{First: 10 * time.Millisecond, Max: time.Second}
	for store.EndNode(ctx, server, session.Node) != nil {
		if !pause.Sleep(ctx) {
			return // the life file remains as a proof
		}
	}
	lifefile.Discard(session.Node)
}
