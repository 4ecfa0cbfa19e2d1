package highlander_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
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
		{"the cluster is closed", spec, func(t *testing.T, r *rig) { r.cluster.Close() }, false},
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
