package highlander_test

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
)

// started tells on which node a child starts, and why it was told to stop.
type started struct {
	node  string
	cause chan error
}

func serveOn(t *testing.T, c *highlandertest.Cluster, name string, starts chan<- started) *highlander.Singleton {
	t.Helper()
	s := highlander.Wrap(c.Node(name), highlander.ChildSpec{ID: "id", Service: highlander.ServiceFunc(func(ctx context.Context) error {
		run := started{name, make(chan error, 1)}
		starts <- run
		<-ctx.Done()
		run.cause <- context.Cause(ctx)
		return nil
	})})
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; !errors.Is(err, highlander.ErrShutdown) {
			t.Errorf("Serve on %s returned %v", name, err)
		}
	})
	return s
}

// awaitNext returns when a node waits behind the holder.
func awaitNext(t *testing.T, n highlander.Cluster) {
	t.Helper()
	for {
		holder, err := n.Lookup(t.Context(), "id")
		if err != nil {
			t.Fatal(err)
		}
		if holder.Next != "" {
			return
		}
		runtime.Gosched()
	}
}

// The child stops with ErrMoved, and a second move brings it back.
func TestMoveHasTheNextNodeRunTheChild(t *testing.T) {
	t.Parallel()
	c, starts := highlandertest.New(), make(chan started, 8)
	a := serveOn(t, c, "a", starts)
	first := <-starts
	b := serveOn(t, c, "b", starts)
	awaitNext(t, c.Node("a"))
	if err := a.Move(t.Context()); err != nil {
		t.Fatal(err)
	}
	if cause := <-first.cause; cause != highlander.ErrMoved || !errors.Is(cause, highlander.ErrShutdown) {
		t.Errorf("the child was told %v", cause)
	}
	if second := <-starts; second.node != "b" {
		t.Errorf("the child runs on %s, not on b", second.node)
	}
	if restarts := a.Status().Restarts; restarts != 0 {
		t.Errorf("the move has cost %d restarts", restarts)
	}
	awaitNext(t, c.Node("b"))
	if err := b.Move(t.Context()); err != nil {
		t.Fatal(err)
	}
	if third := <-starts; third.node != "a" {
		t.Errorf("the child runs on %s, not on a again", third.node)
	}
}

func TestMoveOfAChildThatRunsElsewhereIsAnError(t *testing.T) {
	t.Parallel()
	c, starts := highlandertest.New(), make(chan started, 8)
	serveOn(t, c, "a", starts)
	<-starts
	b := serveOn(t, c, "b", starts)
	if err := b.Move(t.Context()); !errors.Is(err, highlander.ErrNotHeld) {
		t.Errorf("the error is %v", err)
	}
}

func TestMoveOfAChildThatEndsAtThatMomentIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		moved, asked := make(chan error, 1), make(chan struct{})
		var s *highlander.Singleton
		s = highlander.Wrap(highlandertest.New().Node("a"), highlander.ChildSpec{ID: "id", Restart: highlander.Transient,
			Service: highlander.ServiceFunc(func(context.Context) error { return nil })},
			highlander.WithObserver(func(e highlander.Event) {
				if e.Kind == highlander.EventDone {
					go func() { moved <- s.Move(t.Context()) }()
					synctest.Wait()
					close(asked) // Move has seen that the child runs
				}
			}))
		s.ReportAtOnce()
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- s.Serve(ctx) }()
		<-asked
		synctest.Wait()
		select {
		case err := <-moved:
			if !errors.Is(err, highlander.ErrNotHeld) {
				t.Errorf("the error is %v", err)
			}
		default:
			t.Error("Move still waits")
		}
		cancel()
		<-ended
	})
}

// The next node must not start while the child still runs.
func TestMoveWaitsForTheChildToReturn(t *testing.T) {
	t.Parallel()
	c, starts := highlandertest.New(), make(chan started, 1)
	running, told, mayReturn := make(chan struct{}), make(chan struct{}), make(chan struct{})
	slow := highlander.Wrap(c.Node("a"), highlander.ChildSpec{ID: "id", Service: highlander.ServiceFunc(func(ctx context.Context) error {
		close(running)
		<-ctx.Done()
		close(told)
		<-mayReturn
		return nil
	})})
	ctx, cancel := context.WithCancel(t.Context())
	go func() { _ = slow.Serve(ctx) }()
	<-running
	serveOn(t, c, "b", starts)
	moved := make(chan error, 1)
	go func() { moved <- slow.Move(t.Context()) }()
	<-told
	again, giveUp := context.WithTimeout(t.Context(), time.Millisecond)
	defer giveUp()
	if err := slow.Move(again); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("another Move returned %v before the child", err)
	}
	select {
	case run := <-starts:
		t.Errorf("the child runs on %s before the first one has returned", run.node)
	case err := <-moved:
		t.Errorf("Move returned %v before the child", err)
	case <-time.After(50 * time.Millisecond):
	}
	cancel() // it is not to run again
	close(mayReturn)
	<-starts
	if err := <-moved; err != nil {
		t.Error(err)
	}
}

// forwarding is a cluster of which the test keeps what Acquire was given.
type forwarding struct {
	highlander.Cluster
	asked chan func()
}

func (c forwarding) Acquire(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
	c.asked <- opts.OnMove
	return c.Cluster.Acquire(ctx, id, opts)
}

// A request to move may arrive when its lease has ended and the next one has begun.
func TestLateRequestToMoveDoesNotTouchTheNextLease(t *testing.T) {
	t.Parallel()
	c, starts := highlandertest.New(), make(chan context.Context, 8)
	node := forwarding{c.Node("a"), make(chan func(), 8)}
	s := highlander.Wrap(node, highlander.ChildSpec{ID: "id", Service: highlander.ServiceFunc(func(ctx context.Context) error {
		starts <- ctx
		<-ctx.Done()
		return nil
	})})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(ctx) }()
	first := <-starts
	late := <-node.asked
	c.Expire("id")
	<-first.Done()
	second := <-starts
	late()
	select {
	case <-second.Done():
		t.Errorf("the child was stopped: %v", context.Cause(second))
	case <-time.After(50 * time.Millisecond):
	}
	cancel()
	if err := <-ended; !errors.Is(err, highlander.ErrShutdown) {
		t.Errorf("Serve returned %v", err)
	}
}
