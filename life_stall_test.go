package highlander_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
)

// stall puts the lease in doubt until confirm is called.
func (l *fakeLease) stall() (confirm func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	doubt := make(chan struct{})
	l.doubt = doubt
	return func() { close(doubt) }
}

// Confirm implements hooks.Lease.
func (l *fakeLease) Confirm(ctx context.Context) bool {
	l.mu.Lock()
	doubt := l.doubt
	l.mu.Unlock()
	if doubt == nil {
		return true
	}
	select {
	case <-doubt:
		return true
	case <-l.Done():
	case <-ctx.Done():
	}
	return false
}

// failsOnce returns a child that reports its starts, and whose first run fails after a second.
func failsOnce(tl *timeline) highlander.ServiceFunc {
	hasFailed := false
	return func(ctx context.Context) error {
		tl.add("start")
		if hasFailed {
			return untilStopped(ctx)
		}
		hasFailed = true
		time.Sleep(time.Second)
		return errors.New("failed")
	}
}

func TestRestartAfterAStallWaitsForTheCluster(t *testing.T) {
	for name, wrap := range map[string]func(highlander.Service) highlander.Service{
		"child":            func(s highlander.Service) highlander.Service { return s },
		"supervised child": func(s highlander.Service) highlander.Service { return oneForOne(oneForOne(s)) },
	} {
		for _, outcome := range []string{"confirmed", "lost", "shut down"} {
			t.Run(name+"/"+outcome, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					tl := newTimeline()
					spec := highlander.ChildSpec{Service: wrap(failsOnce(tl)), Restart: highlander.Transient}
					r := serve(t, tl, spec, unobserved)
					lease := r.cluster.grant(t)
					confirm := lease.stall()
					time.Sleep(time.Minute)

					switch outcome {
					case "confirmed":
						confirm()
						tl.mustBe(t, "0s start\n1m0s start")
					case "lost":
						lease.lose(highlander.ErrConflict, 0)
						time.Sleep(time.Minute)
						r.cluster.grant(t)
						tl.mustBe(t, "0s start\n1m0s release called\n2m0s start")
					case "shut down":
						r.end()
						mustMatch(t, r.returned(t), highlander.ErrShutdown)
						tl.mustBe(t, "0s start\n1m0s release called")
					}
				})
			})
		}
	}
}

func TestDetachedSupervisorOutlivesALeaseThatWasLostInAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		r := serve(t, tl, highlander.ChildSpec{Service: highlander.ServiceFunc(func(ctx context.Context) error {
			detached, stop := context.WithCancel(context.WithoutCancel(ctx))
			t.Cleanup(stop)
			go func() { _ = oneForOne(failsOnce(tl)).Serve(detached) }()
			return untilStopped(ctx)
		})}, unobserved)
		lease := r.cluster.grant(t)
		lease.stall()
		time.Sleep(time.Minute)
		lease.lose(highlander.ErrConflict, 0)
		tl.mustBe(t, "0s start\n1m0s release called\n1m0s start")
	})
}
