package highlander_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/highlandertest"
	"highlander/store"
	"highlander/store/storetest"
)

// deafChild ignores its context until the test ends or calls free.
type deafChild struct {
	starts atomic.Int64
	freed  context.Context
	free   context.CancelFunc
}

func newDeafChild(t *testing.T) *deafChild {
	c := new(deafChild)
	c.freed, c.free = context.WithCancel(t.Context())
	return c
}

func (c *deafChild) Serve(context.Context) error {
	c.starts.Add(1)
	<-c.freed.Done()
	return nil
}

// inBackground serves s until the test ends. The channel receives the error of Serve.
func inBackground(t *testing.T, s highlander.Service) <-chan error {
	result := make(chan error, 1)
	go func() { result <- s.Serve(t.Context()) }()
	synctest.Wait()
	return result
}

// mustOverrunAfter requires that Serve returns ErrOverrun after exactly d.
func mustOverrunAfter(t *testing.T, result <-chan error, d time.Duration) {
	t.Helper()
	begin := time.Now()
	select {
	case err := <-result:
		if took := time.Since(begin); !errors.Is(err, highlander.ErrOverrun) || errors.Is(err, highlander.ErrShutdown) || took != d {
			t.Errorf("Serve returns %v after %v, want ErrOverrun after %v", err, took, d)
		}
	case <-time.After(d + time.Minute):
		t.Errorf("Serve has not returned, want ErrOverrun after %v", d)
	}
}

func TestServeReturnsWhenBothTheLeaseAndTheShutdownAreOver(t *testing.T) {
	for name, test := range map[string]struct {
		expiresIn, want time.Duration
	}{
		"the lease ends first":    {expiresIn: time.Second, want: 5 * time.Second},
		"the shutdown ends first": {expiresIn: 8 * time.Second, want: 8 * time.Second},
		"the expiry is not known": {want: 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(newTimeline(), highlander.ChildSpec{Service: newDeafChild(t)})
				result := inBackground(t, r)
				r.cluster.grant(t).lose(highlander.ErrLeaseLost, test.expiresIn)
				mustOverrunAfter(t, result, test.want)
			})
		})
	}
}

// The node was frozen, so its lease has expired before the child is told.
func TestChildThatStopsWithinItsShutdownDoesNotOverrun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		r := serve(t, tl, highlander.ChildSpec{Service: untilTold(tl, 4*time.Second)})
		r.cluster.grant(t).lose(highlander.ErrLeaseLost, -time.Minute)
		time.Sleep(time.Minute)
		r.mustServe(t)
		r.cluster.grant(t)
		mustBeIn(t, r.Singleton, highlander.Running)
	})
}

func TestPlannedStopOverrunsOnlyIfItLosesTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := serve(t, newTimeline(), highlander.ChildSpec{Service: newDeafChild(t)})
		lease := r.cluster.grant(t)
		r.end()
		time.Sleep(time.Hour)
		r.mustServe(t)
		lease.lose(highlander.ErrLeaseLost, 5*time.Second)
		mustOverrunAfter(t, r.result, 5*time.Second)
	})
}

// A program that ignores the error may even open its cluster again.
func TestServeAfterAnOverrunStartsNoSecondCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, child, start := storetest.NewServer(), newDeafChild(t), time.Now()
		open := func() (highlander.Cluster, *highlander.Singleton) {
			clock := func() time.Duration { return time.Since(start) + time.Second }
			node, err := store.New(server.Open(), store.Options{Logger: slog.New(slog.DiscardHandler), Clock: clock})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = node.Close() })
			return node, highlander.Wrap(node, highlander.ChildSpec{ID: t.Name(), Service: child}, quietly)
		}
		node, first := open()
		result := inBackground(t, first)
		time.Sleep(time.Minute)
		if err := node.Close(); err != nil {
			t.Fatal(err)
		}
		mustMatch(t, <-result, highlander.ErrOverrun)

		_, second := open()
		mustOverrunAfter(t, inBackground(t, first), 0)
		mustOverrunAfter(t, inBackground(t, second), 0)
		if child.starts.Load() != 1 {
			t.Errorf("the child has started %d times", child.starts.Load())
		}

		child.free()
		synctest.Wait()
		if err := highlander.Run(t.Context(), storeNode(t, server.Open()), t.Name(), child.Serve, quietly); err != nil {
			t.Errorf("after the child has returned, Run returns %v", err)
		}
	})
}

func TestCloseAfterAnOverrunDoesNotDelayTheExit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := storetest.NewServer()
		node := storeNode(t, server.Open())
		result := inBackground(t, highlander.Wrap(node, highlander.ChildSpec{ID: t.Name(), Service: newDeafChild(t)}, quietly))
		time.Sleep(time.Minute)
		defer server.Hang()()
		mustMatch(t, <-result, highlander.ErrOverrun)

		begin := time.Now()
		_ = node.Close() // it reports that the server has not answered
		if took := time.Since(begin); took > time.Second/2 {
			t.Errorf("Close takes %v", took)
		}
	})
}

func TestOverrunSaysWhatRunsAndWhichSettingAllowsMoreTime(t *testing.T) {
	const advice = "; make it return when its context ends, or allow more time with "
	for want, serve := range map[string]func(context.Context, highlander.Cluster, highlander.Service) error{
		"its function has not returned within 30s" + advice + "WithShutdown or ChildSpec.Shutdown": func(ctx context.Context, c highlander.Cluster, deaf highlander.Service) error {
			return highlander.Run(ctx, c, "id", deaf.Serve, highlander.WithShutdown(30*time.Second), quietly)
		},
		"its supervised child id/inner/http has not returned within 30s" + advice + "Child.Shutdown": func(ctx context.Context, c highlander.Cluster, deaf highlander.Service) error {
			inner := highlander.Supervise(highlander.OneForOne, highlander.Child{Name: "http", Service: deaf, Shutdown: 30 * time.Second})
			tree := highlander.Supervise(highlander.OneForOne, highlander.Child{Name: "inner", Service: inner}, highlander.ServiceFunc(untilStopped))
			return highlander.Wrap(c, highlander.ChildSpec{ID: "id", Service: tree}, quietly).Serve(ctx)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, deaf := highlandertest.New(), newDeafChild(t)
			result := inBackground(t, highlander.ServiceFunc(func(ctx context.Context) error { return serve(ctx, c.Node("a"), deaf) }))
			c.Expire("id")
			begin := time.Now()
			if err := <-result; !strings.HasSuffix(err.Error(), want) || time.Since(begin) != 30*time.Second {
				t.Errorf("after %v:\n got %v\nwant %s", time.Since(begin), err, want)
			}
		})
	}
}

// The result is saved first, so that the next holder does not take the exit for a crash, and rerun the tick.
func TestRunThatHangsEndsTheProcessOnRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, begin := highlandertest.New(), time.Now()
		var heard []cron.Outcome
		job := cron.Wrap(c.Node("a"), cron.Job{
			ID: "job", Schedule: "@hourly", Timeout: time.Minute, Rerun: true, Run: newDeafChild(t).Serve, Logger: slog.New(slog.DiscardHandler),
			OnResult: func(r cron.Result) {
				time.Sleep(time.Second)
				heard = append(heard, r.Outcome)
			},
		}, highlander.WithExitOnOverrun())
		exited := make(chan int, 1)
		job.Singleton().SetExit(func(code int) { exited <- code })
		inBackground(t, job)

		if code, want := <-exited, 61*time.Minute+6*time.Second; code != 1 || time.Since(begin) != want {
			t.Errorf("the process exits with %d after %v, want 1 after %v", code, time.Since(begin), want)
		}
		status, err := cron.NewClient(c.Node("operator")).Status(t.Context(), "job")
		if err != nil || status.Running != nil || status.Counts.TimedOut != 1 || len(heard) != 1 || heard[0] != cron.TimedOut {
			t.Errorf("OnResult has heard %v; the status is %+v, with the error %v", heard, status, err)
		}
	})
}

func TestOverrunEndsTheTopSupervisorFromAnywhere(t *testing.T) {
	quiet := func(children ...highlander.Service) *highlander.Supervisor {
		s := highlander.Supervise(highlander.OneForOne, children...)
		s.Logger = slog.New(slog.DiscardHandler)
		return s
	}
	type service = highlander.Service
	for name, program := range map[string]func(node highlander.Cluster, worker, sibling service) service{
		"as its child": func(_ highlander.Cluster, worker, sibling service) service { return quiet(sibling, worker) },
		"in a nested supervisor with a back-off": func(_ highlander.Cluster, worker, sibling service) service {
			return quiet(highlander.Child{Service: quiet(worker, sibling), Backoff: time.Second})
		},
		"in a function with a back-off": func(_ highlander.Cluster, worker, sibling service) service {
			return quiet(sibling, highlander.Child{Service: highlander.ServiceFunc(worker.Serve), Backoff: time.Second})
		},
		"as a temporary child": func(_ highlander.Cluster, worker, sibling service) service {
			return quiet(sibling, highlander.Child{Service: highlander.ServiceFunc(worker.Serve), Restart: highlander.Temporary})
		},
		"in the tree of another singleton": func(node highlander.Cluster, worker, sibling service) service {
			return quiet(highlander.Wrap(node, highlander.ChildSpec{ID: "outer", Service: quiet(worker, sibling)}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, siblingHangs := range []bool{false, true} {
				synctest.Test(t, func(t *testing.T) {
					c, child, want := highlandertest.New(), newDeafChild(t), 5*time.Second
					var sibling service = highlander.ServiceFunc(untilStopped)
					if siblingHangs {
						sibling, want = newDeafChild(t), 6*time.Second
					}
					worker := highlander.Wrap(c.Node("a"), highlander.ChildSpec{ID: "worker", Service: child})
					result := inBackground(t, program(c.Node("a"), worker, sibling))

					c.Expire("worker")
					mustOverrunAfter(t, result, want)
					if child.starts.Load() != 1 {
						t.Errorf("the child has started %d times", child.starts.Load())
					}
				})
			}
		})
	}
}

func TestOverrunOfARemovedChildEndsItsSupervisor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := highlandertest.New()
		app := highlander.Supervise(highlander.OneForOne, highlander.Wrap(c.Node("a"), highlander.ChildSpec{ID: "worker", Service: newDeafChild(t)}))
		app.Logger = slog.New(slog.DiscardHandler)
		result := inBackground(t, app)
		go func() { _ = app.Remove(t.Context(), "worker") }()
		time.Sleep(time.Minute)

		c.Expire("worker")
		mustOverrunAfter(t, result, 5*time.Second)
	})
}

func TestOverrunEndsTheSingletonAbove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := highlandertest.New()
		inner := highlander.Wrap(c.Node("a"), highlander.ChildSpec{ID: "inner", Service: newDeafChild(t)}, quietly)
		result := inBackground(t, highlander.ServiceFunc(func(ctx context.Context) error {
			return highlander.Serve(ctx, c.Node("a"), "outer", inner.Serve, quietly)
		}))

		c.Expire("inner")
		mustOverrunAfter(t, result, 5*time.Second)
	})
}
