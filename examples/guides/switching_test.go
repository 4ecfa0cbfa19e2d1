package guides

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"highlander"
	"highlander/internal/test/suite"
	"highlander/store"
)

func newLeader(cluster highlander.Cluster, onStarted func(context.Context), onStopped func()) *highlander.Singleton {
	lead := func(ctx context.Context) error {
		defer onStopped()
		onStarted(ctx)
		<-ctx.Done()
		return nil
	}
	spec := highlander.ChildSpec{ID: "leader", Service: highlander.ServiceFunc(lead)}
	return highlander.Wrap(cluster, spec, highlander.WithBackoff(30*time.Second))
}

func serveLeader(ctx context.Context, leader *highlander.Singleton) error {
	if err := leader.Serve(ctx); !errors.Is(err, highlander.ErrShutdown) {
		return err
	}
	return nil
}

// checkReplicas opens two nodes, checks on them what docs/go/switching.md says, and closes them.
func checkReplicas(t *testing.T, open func() (*store.Cluster, error)) {
	t.Helper()
	a, err := open()
	suite.Must(t, err)
	defer func() { suite.Must(t, a.Close()) }()
	b, err := open()
	suite.Must(t, err)
	defer func() { suite.Must(t, b.Close()) }()

	t.Run("try-lock", func(t *testing.T) { checkTryLock(t, a, b) })
	t.Run("callbacks", func(t *testing.T) { checkCallbacks(t, a, b) })
}

func checkTryLock(t *testing.T, a, b highlander.Cluster) {
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	defer cancel()
	nothing := func(context.Context) error { return nil }

	tryWhileHeld := func(context.Context) error {
		for caller, node := range map[string]highlander.Cluster{"the same node": a, "another node": b} {
			err := highlander.Run(ctx, node, "import", nothing, highlander.WithMaxWait(0))
			if !errors.Is(err, highlander.ErrHeld) {
				t.Errorf("a second caller on %s got %v, want ErrHeld", caller, err)
			}
		}
		return nil
	}
	suite.Must(t, highlander.Run(ctx, a, "import", tryWhileHeld, highlander.WithMaxWait(0)))
	suite.Must(t, highlander.Run(ctx, b, "import", nothing))
}

func checkCallbacks(t *testing.T, nodeA, nodeB highlander.Cluster) {
	calls := make(chan string, 100)
	await := func(want string) {
		t.Helper()
		select {
		case got := <-calls:
			if got != want {
				t.Fatalf("got the call %q, want %q", got, want)
			}
		case <-time.After(suite.Timeout):
			t.Fatalf("no call %q", want)
		}
	}

	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serve := func(ctx context.Context, name string, node highlander.Cluster) *highlander.Singleton {
		leader := newLeader(node, func(context.Context) { calls <- name + " started" }, func() { calls <- name + " stopped" })
		serving.Go(func() {
			if err := serveLeader(ctx, leader); err != nil {
				t.Errorf("%s has ended with %v", name, err)
			}
		})
		return leader
	}

	ctxA, stopA := context.WithCancel(t.Context())
	defer stopA()
	a := serve(ctxA, "a", nodeA)
	await("a started")
	b := serve(t.Context(), "b", nodeB)
	if !a.Running() || b.Running() {
		t.Errorf("while a leads, Running is %v on a and %v on b", a.Running(), b.Running())
	}

	stopA()
	await("a stopped")
	await("b started")
	if a.Running() || !b.Running() {
		t.Errorf("while b leads, Running is %v on a and %v on b", a.Running(), b.Running())
	}
}
