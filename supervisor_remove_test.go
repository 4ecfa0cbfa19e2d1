package highlander_test

import (
	"context"
	"errors"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/highlandertest"
	"highlander/internal/test/suite"
)

// shape wraps work in a child named x, such as a singleton or a job.
type shape func(node highlander.Cluster, work highlander.ServiceFunc) highlander.Service

func asChild(shutdown time.Duration) shape {
	return func(_ highlander.Cluster, work highlander.ServiceFunc) highlander.Service {
		return highlander.Child{Name: "x", Service: work, Shutdown: shutdown}
	}
}

func asSingleton(shutdown time.Duration) shape {
	return func(node highlander.Cluster, work highlander.ServiceFunc) highlander.Service {
		return highlander.Wrap(node, highlander.ChildSpec{ID: "x", Service: work, Shutdown: shutdown})
	}
}

func asJob(job cron.Job) shape {
	return func(node highlander.Cluster, work highlander.ServiceFunc) highlander.Service {
		job.ID, job.Schedule, job.Run, job.Logger = "x", "@every 1m", work, suite.Logger()
		return cron.Wrap(node, job)
	}
}

// asTree puts inner under a supervisor, next to a sibling that is stopped after inner and takes four seconds to
// stop.
func asTree(shutdown time.Duration, inner shape) shape {
	return func(node highlander.Cluster, work highlander.ServiceFunc) highlander.Service {
		tree := oneForOne(stopsIn(newTimeline(), "sibling", 4*time.Second), inner(node, work))
		return highlander.Child{Name: "x", Service: tree, Shutdown: shutdown}
	}
}

func withTimeout(ctx context.Context, t *testing.T, timeout time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	t.Cleanup(cancel)
	return ctx
}

func withCancel(ctx context.Context, t *testing.T) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	t.Cleanup(cancel)
	return ctx
}

// shapes are the kinds of child to test. Each allows the work at least DefaultShutdown to stop.
var shapes = map[string]shape{
	"child": asChild(0), "singleton": asSingleton(0), "unlimited": asSingleton(math.MaxInt64), "tree": asTree(0, asSingleton(0)),
	"job": asJob(cron.Job{}), "job without a drain": asJob(cron.Job{Drain: -1}), "job that times out": asJob(cron.Job{Timeout: time.Second}),
}

// detachers make a context that outlasts its parent.
var detachers = map[string]func(context.Context, *testing.T) context.Context{
	"WithoutCancel": func(ctx context.Context, _ *testing.T) context.Context { return context.WithoutCancel(ctx) },
	"WithTimeout": func(ctx context.Context, t *testing.T) context.Context {
		return withTimeout(context.WithoutCancel(ctx), t, time.Minute)
	},
	"WithCancel": func(ctx context.Context, t *testing.T) context.Context {
		return withCancel(context.WithoutCancel(ctx), t)
	},
}

// foreignContext does not embed its parent.
type foreignContext struct{ parent context.Context }

func (c foreignContext) Deadline() (time.Time, bool) { return c.parent.Deadline() }
func (c foreignContext) Done() <-chan struct{}       { return c.parent.Done() }
func (c foreignContext) Err() error                  { return c.parent.Err() }
func (c foreignContext) Value(key any) any           { return c.parent.Value(key) }

// derivers make a context that ends with its parent.
var derivers = map[string]func(context.Context, *testing.T) context.Context{
	"WithCancel": withCancel,
	"WithTimeout": func(ctx context.Context, t *testing.T) context.Context {
		return withCancel(withTimeout(ctx, t, 500*time.Millisecond), t)
	},
	"foreign": func(ctx context.Context, _ *testing.T) context.Context { return foreignContext{ctx} },
}

func TestChildThatRemovesItselfInAGoroutineCanBeAddedAgain(t *testing.T) {
	for name, wrap := range shapes {
		for how, detach := range detachers {
			t.Run(name+"/"+how, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s, added := oneForOne(), make(chan error)
					suite.Must(t, s.Add(wrap(highlandertest.New().Node("a"), func(ctx context.Context) error {
						time.Sleep(2 * time.Second)
						go func() { added <- errors.Join(s.Remove(detach(ctx, t), "x"), s.Add(stopsIn(newTimeline(), "x", 0))) }()
						time.Sleep(highlander.DefaultShutdown * 9 / 10)
						return nil
					})))
					keepServing(t, s)
					suite.Must(t, <-added)
				})
			})
		}
	}
}

func TestChildDoesNotWaitForItself(t *testing.T) {
	for name, wrap := range shapes {
		for how, detach := range detachers {
			t.Run(name+"/"+how, func(t *testing.T) {
				wantWait(t, 0, wrap, func(ctx context.Context, t *testing.T, s *highlander.Supervisor) {
					withDeepStack(200, func() { removeX(detach(ctx, t), t, s) })
				})
			})
		}
	}
}

func withDeepStack(depth int, f func()) {
	if depth == 0 {
		f()
		return
	}
	withDeepStack(depth-1, f)
}

func TestChildDoesNotWaitForItselfThroughAnErrgroup(t *testing.T) {
	for name, wrap := range shapes {
		for how, derive := range derivers {
			t.Run(name+"/"+how, func(t *testing.T) {
				wantWait(t, 0, wrap, func(ctx context.Context, t *testing.T, s *highlander.Supervisor) {
					awaitRemovalOfX(derive(ctx, t), t, s)
				})
			})
		}
	}
}

func TestChildWaitsForItsGoroutineOnlyForItsTimeToStop(t *testing.T) {
	wantWait(t, 2*time.Second, asChild(2*time.Second), func(ctx context.Context, t *testing.T, s *highlander.Supervisor) {
		awaitRemovalOfX(context.WithoutCancel(ctx), t, s)
	})
}

func TestLostLeaseEndsTheWaitOfAChildForItsGoroutine(t *testing.T) {
	var node highlander.Cluster
	wrap := func(n highlander.Cluster, work highlander.ServiceFunc) highlander.Service {
		node = n
		return asSingleton(time.Minute)(n, work)
	}
	wantWait(t, time.Second, wrap, func(ctx context.Context, t *testing.T, s *highlander.Supervisor) {
		time.AfterFunc(time.Second, func() { _ = node.Close() })
		awaitRemovalOfX(context.WithoutCancel(ctx), t, s)
	})
}

// wantWait calls remove from inside a child, and checks how long the call takes.
func wantWait(t *testing.T, want time.Duration, wrap shape, remove func(context.Context, *testing.T, *highlander.Supervisor)) {
	synctest.Test(t, func(t *testing.T) {
		s, waited := oneForOne(), make(chan time.Duration)
		suite.Must(t, s.Add(wrap(highlandertest.New().Node("a"), func(ctx context.Context) error {
			defer time.Sleep(time.Millisecond) // otherwise the child may be restarted before it is told to stop
			began := time.Now()
			remove(ctx, t, s)
			waited <- time.Since(began)
			return nil
		})))
		keepServing(t, s)
		if got := <-waited; got != want {
			t.Errorf("Remove waits for %v, want %v", got, want)
		}
	})
}

func removeX(ctx context.Context, t *testing.T, s *highlander.Supervisor) {
	if err := s.Remove(ctx, "x"); err != nil {
		t.Error(err)
	}
}

func awaitRemovalOfX(ctx context.Context, t *testing.T, s *highlander.Supervisor) {
	var removing sync.WaitGroup
	removing.Go(func() { removeX(ctx, t, s) })
	removing.Wait()
}
