package highlander_test

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
	"highlander/store/storetest"
)

// One errors.Is tells a clean shutdown from a failure.
func TestOnlyAShutdownMatchesErrShutdown(t *testing.T) {
	spec := highlander.ChildSpec{Service: untilTold(nil, time.Second)}
	endsAtOnce := func(err error) highlander.ChildSpec {
		child := func(context.Context) error { return err }
		return highlander.ChildSpec{Service: highlander.ServiceFunc(child), MaxRestarts: -1, Restart: highlander.Transient}
	}
	for _, test := range []struct {
		name     string
		spec     highlander.ChildSpec
		happens  func(*testing.T, *rig)
		shutdown bool
	}{
		{"ctx ends while it waits", spec, func(t *testing.T, r *rig) { r.end() }, true},
		{"ctx ends while the child runs", spec, func(t *testing.T, r *rig) { r.cluster.grant(t); r.end() }, true},
		{"ctx ends after the child is done", endsAtOnce(nil), func(t *testing.T, r *rig) { r.cluster.grant(t); r.end() }, true},
		{"ctx ends and the lease is lost", spec, func(t *testing.T, r *rig) {
			r.cluster.grant(t).lose(highlander.ErrLeaseLost, 0)
			r.end()
		}, true},
		{"too many restarts", endsAtOnce(errBoom), func(t *testing.T, r *rig) { r.cluster.grant(t) }, false},
		{"too many restarts, of a child that was shut down by itself", endsAtOnce(highlander.ErrShutdown),
			func(t *testing.T, r *rig) { r.cluster.grant(t) }, false},
		{"the cluster is closed", spec, func(t *testing.T, r *rig) { _ = r.cluster.Close() }, false},
		{"the lease ends as the cluster is closed", spec, func(t *testing.T, r *rig) { r.cluster.grant(t).lose(highlander.ErrClosed, 0) }, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := serve(t, newTimeline(), test.spec)
				test.happens(t, r)
				time.Sleep(time.Minute)
				err := r.returned(t)
				if errors.Is(err, highlander.ErrShutdown) != test.shutdown {
					t.Errorf("Serve returned %v; is it a shutdown: %v, want %v", err, !test.shutdown, test.shutdown)
				}
				if errors.Is(err, context.Canceled) != test.shutdown { // as supervisors need it
					t.Errorf("Serve returned %v; does it match context.Canceled: %v", err, !test.shutdown)
				}
			})
		})
	}
}

func TestShutdownOfAnExpiredContextMatchesItsError(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	err := highlander.Run(ctx, highlandertest.New().Node("a"), "migrate", func(context.Context) error { return nil })
	mustMatch(t, err, highlander.ErrShutdown, context.DeadlineExceeded)
}

func TestErrorOfRunIsNoShutdown(t *testing.T) {
	node := highlandertest.New().Node("a")
	for _, failure := range []error{errBoom, highlander.ErrShutdown, context.Canceled} {
		err := highlander.Run(t.Context(), node, "migrate", func(context.Context) error { return failure })
		if err == nil || errors.Is(err, highlander.ErrShutdown) {
			t.Errorf("fn returned %v, Run %v", failure, err)
		}
	}
}

// fn may use the ctx of Run instead of its own, and return before it is told to stop.
func TestRunReportsAShutdownWhenFnReturnsTheErrorOfItsCallersContext(t *testing.T) {
	node := highlandertest.New().Node("a")
	for what, fn := range map[string]func(ctx context.Context) error{
		"itself": context.Context.Err,
		"from another shutdown": func(ctx context.Context) error {
			return highlander.Run(ctx, node, "inner", func(context.Context) error { return nil })
		},
	} {
		for range 100 { // it is random who sees the end first
			ctx, cancel := context.WithCancel(t.Context())
			err := highlander.Run(ctx, node, "migrate", func(context.Context) error {
				cancel()
				return fn(ctx)
			})
			if !errors.Is(err, highlander.ErrShutdown) || !errors.Is(err, context.Canceled) {
				t.Errorf("with the error %s, Run returns %v", what, err)
			}
		}
	}
}

func TestShutdownLongerThanTheLease(t *testing.T) {
	const drain = 4 * time.Minute
	for name, test := range map[string]struct {
		shutdown      time.Duration
		stopAt, cutAt time.Duration // zero: never
	}{
		"a planned stop has all of it":           {shutdown: 5 * time.Minute, stopAt: time.Second},
		"also if it is endless":                  {shutdown: math.MaxInt64, stopAt: time.Second},
		"a lost lease leaves what the lease has": {shutdown: 5 * time.Minute, cutAt: time.Second},
		"also during a planned stop":             {shutdown: 5 * time.Minute, stopAt: time.Second, cutAt: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tl, server := newTimeline(), storetest.NewServer()
				client := server.Open()
				s := highlander.Wrap(storeNode(t, client), highlander.ChildSpec{ID: "worker", Service: untilTold(tl, drain), Shutdown: test.shutdown},
					highlander.WithExitOnOverrun(), highlander.WithLogger(slog.New(&levels{tl: tl})))
				s.SetExit(func(int) { tl.add("exit") })
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				served := make(chan error, 1)
				go func() { served <- s.Serve(ctx) }()
				time.Sleep(time.Second)
				replica(t, storeNode(t, server.Open()), func(ctx context.Context) error {
					tl.add("the next child starts")
					return untilStopped(ctx)
				})

				if test.stopAt > 0 {
					time.AfterFunc(test.stopAt, stop)
				}
				if test.cutAt > 0 {
					time.Sleep(test.cutAt)
					defer client.CutSend()()
				}
				time.Sleep(10 * time.Minute)
				stop()
				mustMatch(t, <-served, highlander.ErrShutdown)

				want := []string{"0s log INFO the shutdown time applies to planned stops", "4m2s child returns", "the next child starts"}
				if test.cutAt > 0 {
					want = []string{want[0], "lease lost", "s exit", "the next child starts", "child returns"}
				}
				rest := tl.text()
				for _, line := range want {
					var found bool
					if _, rest, found = strings.Cut(rest, line); !found {
						t.Fatalf("want %q in this order; this happened:\n%s", want, tl.text())
					}
				}
				if test.cutAt == 0 && strings.Contains(tl.text(), "s exit") {
					t.Errorf("the process ended during a planned stop:\n%s", tl.text())
				}
			})
		})
	}
}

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
