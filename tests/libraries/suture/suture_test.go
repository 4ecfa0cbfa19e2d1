package suture_test

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/thejerf/suture/v4"

	"highlander"
	"highlander/highlandertest"
)

// The supervisor is built anew for each run, because it can be served only once.
func TestSupervisorAsTheChild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tr tracker
		var causes []error // why the supervisors were told to stop
		cluster := highlandertest.New()
		start := func(node string) {
			pair := highlander.ServiceFunc(func(ctx context.Context) error {
				sup := suture.New(node, suture.Spec{Timeout: math.MaxInt64})
				sup.Add(tr.child(node + ": one"))
				sup.Add(tr.child(node + ": two"))
				err := sup.Serve(ctx)
				causes = append(causes, context.Cause(ctx))
				return err
			})
			serve(t, cluster.Node(node), "pair", pair)
		}
		start("a")
		start("b")
		tr.mustRun(t, "a: one", "a: two")

		for range 3 { // each loss goes through both nodes
			cluster.Expire("pair")
			time.Sleep(time.Second) // the cleanup
			tr.mustRun(t, "b: one", "b: two")
			cluster.Expire("pair")
			time.Sleep(time.Second)
			tr.mustRun(t, "a: one", "a: two")
		}
		if want := slices.Repeat([]error{highlander.ErrLeaseLost}, 6); !slices.Equal(causes, want) {
			t.Errorf("the supervisors were told to stop with %v, want %v", causes, want)
		}
		if names := slices.Sorted(maps.Keys(tr.cleaned)); !slices.Equal(names, []string{"a: one", "a: two", "b: one", "b: two"}) {
			t.Errorf("%q have cleaned up, want all four", names)
		}
		// The contexts of suture are derived from the child's: the cause is there, if
		// the supervisor was not first to cancel the service itself.
		for name, cause := range tr.cleaned {
			if !errors.Is(cause, highlander.ErrLeaseLost) && !errors.Is(cause, context.Canceled) {
				t.Errorf("%s was told to stop with %v, want %v", name, cause, highlander.ErrLeaseLost)
			}
		}
	})
}

// The lease is released only when the last service below has returned.
func TestSupervisorAsTheChildIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tr tracker
		cluster := highlandertest.New()
		pair := highlander.ServiceFunc(func(ctx context.Context) error {
			sup := suture.New("pair", suture.Spec{Timeout: math.MaxInt64})
			sup.Add(tr.child("quick"))
			sup.Add(highlander.ServiceFunc(func(ctx context.Context) error {
				<-ctx.Done()
				time.Sleep(time.Minute)
				return nil
			}))
			return sup.Serve(ctx)
		})
		stop := serve(t, cluster.Node("a"), "pair", pair)
		serve(t, cluster.Node("b"), "pair", tr.child("successor"))

		go stop()
		time.Sleep(time.Minute - time.Millisecond)
		tr.mustRun(t)
		time.Sleep(time.Millisecond)
		tr.mustRun(t, "successor")
	})
}

func TestSupervisorItselfIsRefusedAsAChild(t *testing.T) {
	const want = `Service is a *suture.Supervisor; that can be served only once, and a child may be run again; ` +
		`build it in a ServiceFunc: func(ctx context.Context) error { sup := suture.New(...); sup.Add(...); return sup.Serve(ctx) }`
	for field, parent := range map[string]highlander.Service{
		"ChildSpec.": highlander.Wrap(highlandertest.New().Node("a"), highlander.ChildSpec{ID: "worker", Service: suture.NewSimple("pair")}),
		"Child.":     highlander.Supervise(highlander.OneForOne, suture.NewSimple("pair")),
	} {
		if err := parent.Serve(t.Context()); err == nil || !strings.HasSuffix(err.Error(), field+want) {
			t.Errorf("the error is %v, want %q", err, field+want)
		}
	}
}

// Run, too, calls its function again when the lease is back after a loss.
func TestSupervisorAsTheChildOfRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tr tracker
		cluster := highlandertest.New()
		ctx, cancel := context.WithCancel(t.Context())
		served := make(chan error)
		go func() {
			served <- highlander.Run(ctx, cluster.Node("a"), "pair", func(ctx context.Context) error {
				sup := suture.NewSimple("pair")
				sup.Add(tr.child("one"))
				sup.Add(tr.child("two"))
				return sup.Serve(ctx)
			})
		}()
		tr.mustRun(t, "one", "two")
		cluster.Expire("pair")
		time.Sleep(time.Second) // the cleanup
		tr.mustRun(t, "one", "two")
		cancel()
		wantError(t, <-served, highlander.ErrShutdown)
		tr.mustRun(t)
	})
}

// One line changes: sup.Add(worker) becomes sup.Add(highlander.Wrap(...)).
func TestSingletonsInASupervisor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tr tracker
		cluster := highlandertest.New()
		program := func(name string) (stop func()) {
			node := cluster.Node(name)
			sup := suture.NewSimple(name)
			for _, id := range []string{"mail", "report"} {
				sup.Add(highlander.Wrap(node, highlander.ChildSpec{ID: id, Service: tr.child(name + ": " + id)}))
			}
			ctx, cancel := context.WithCancel(t.Context())
			served := sup.ServeBackground(ctx)
			synctest.Wait()
			stop = sync.OnceFunc(func() {
				cancel()
				wantError(t, <-served, context.Canceled)
			})
			t.Cleanup(stop)
			return stop
		}
		stopA := program("a")
		program("b")
		tr.mustRun(t, "a: mail", "a: report")
		stopA()
		tr.mustRun(t, "b: mail", "b: report")
	})
}

// A child that fails too often goes to another node; the supervisor above
// serves this one again, which waits at the end of the queue.
func TestSupervisorServesAgainAfterTooManyRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tr tracker
		cluster := highlandertest.New()
		var gaveUp []error
		sup := suture.New("a", suture.Spec{EventHook: func(e suture.Event) {
			if e, ok := e.(suture.EventServiceTerminate); ok {
				gaveUp = append(gaveUp, e.Err.(error))
			}
		}})
		failing := highlander.ServiceFunc(func(context.Context) error { return errors.New("boom") })
		s := highlander.Wrap(cluster.Node("a"), highlander.ChildSpec{ID: "worker", Service: failing})
		sup.Add(s)
		ctx, cancel := context.WithCancel(t.Context())
		blocker, err := cluster.Node("b").Acquire(ctx, "worker", highlander.AcquireOptions{})
		if err != nil {
			t.Fatal(err)
		}
		served := sup.ServeBackground(ctx)
		synctest.Wait()
		serve(t, cluster.Node("b"), "worker", tr.child("b"))
		_ = blocker.Release(ctx)
		tr.mustRun(t, "b")
		if status := s.Status(); status.State != highlander.Waiting || status.Holder.Node != "b#1" {
			t.Errorf("status is %+v, want waiting for b", status)
		}
		cancel()
		<-served
		if len(gaveUp) != 1 || !errors.Is(gaveUp[0], highlander.ErrTooManyRestarts) {
			t.Errorf("the supervisor saw %v, want ErrTooManyRestarts once", gaveUp)
		}
	})
}

func TestOverrunEndsASutureTree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := highlandertest.New()
		deaf := highlander.ServiceFunc(func(context.Context) error {
			<-t.Context().Done()
			return nil
		})
		top, nested := suture.NewSimple("top"), suture.NewSimple("nested")
		top.Add(nested)
		nested.Add(highlander.Wrap(cluster.Node("a"), highlander.ChildSpec{ID: "deaf", Service: deaf}))

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		served := top.ServeBackground(ctx)
		synctest.Wait()
		cluster.Expire("deaf")
		wantError(t, <-served, highlander.ErrOverrun)
	})
}
