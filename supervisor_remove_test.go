package highlander_test

import (
	"context"
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/highlandertest"
	"highlander/internal/test/suite"
)

// shape puts work into a child named x.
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

// asTree has a sibling that stops after the work, and takes four seconds.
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

func TestChildThatRemovesItselfInAGoroutineCanBeAddedAgain(t *testing.T) {
	for name, wrap := range map[string]shape{
		"child": asChild(0), "singleton": asSingleton(0), "job": asJob(cron.Job{}), "tree": asTree(0, asSingleton(0)),
		"unlimited": asSingleton(math.MaxInt64),
	} {
		for _, timeout := range []time.Duration{0, time.Minute} {
			t.Run(name+"/"+timeout.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					node, s, added := highlandertest.New().Node("a"), oneForOne(), make(chan error)
					suite.Must(t, s.Add(wrap(node, func(ctx context.Context) error {
						if ctx = context.WithoutCancel(ctx); timeout > 0 {
							ctx = withTimeout(ctx, t, timeout)
						}
						go func() { added <- errors.Join(s.Remove(ctx, "x"), s.Add(stopsIn(newTimeline(), "x", 0))) }()
						time.Sleep(2 * time.Second)
						return nil
					})))
					keepServing(t, s)
					suite.Must(t, <-added)
				})
			})
		}
	}
}

func TestChildThatWaitsForItsOwnRemovalKeepsHalfOfItsTime(t *testing.T) {
	for name, c := range map[string]struct {
		wrap          shape
		isAttached    bool
		timeout, want time.Duration
	}{
		"child":                  {wrap: asChild(0), want: 2500 * time.Millisecond},
		"singleton":              {wrap: asSingleton(2 * time.Second), want: time.Second},
		"unlimited":              {wrap: asSingleton(math.MaxInt64), want: 30 * time.Second},
		"quick child in a tree":  {wrap: asTree(time.Hour, asChild(2*time.Second)), want: time.Second},
		"child in a quick tree":  {wrap: asTree(6*time.Second, asSingleton(time.Hour)), want: 3 * time.Second},
		"job":                    {wrap: asJob(cron.Job{}), want: 2500 * time.Millisecond},
		"job with a short drain": {wrap: asJob(cron.Job{Drain: 2 * time.Second}), want: time.Second},
		"job near its time-out":  {wrap: asJob(cron.Job{Timeout: 12 * time.Second}), want: time.Second},
		"context with a timeout": {wrap: asChild(0), timeout: 2 * time.Second, want: time.Second},
		"derived context":        {wrap: asSingleton(0), isAttached: true, timeout: time.Minute},
		"context of the run":     {wrap: asJob(cron.Job{Timeout: time.Hour}), isAttached: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, waited := oneForOne(), make(chan time.Duration)
				suite.Must(t, s.Add(c.wrap(highlandertest.New().Node("a"), func(ctx context.Context) error {
					time.Sleep(10 * time.Second)
					defer time.Sleep(time.Millisecond) // or it may be restarted before the stop reaches it
					if !c.isAttached {
						ctx = context.WithoutCancel(ctx)
					}
					if c.timeout > 0 {
						ctx = withTimeout(ctx, t, c.timeout)
					}
					waited <- timeRemoval(ctx, t, s)
					return nil
				})))
				keepServing(t, s)
				if got := <-waited; got != c.want {
					t.Errorf("Remove waits for %v, want %v", got, c.want)
				}
			})
		})
	}
}

func timeRemoval(ctx context.Context, t *testing.T, s *highlander.Supervisor) time.Duration {
	began := time.Now()
	if err := s.Remove(ctx, "x"); err != nil {
		t.Error(err)
	}
	return time.Since(began)
}

func TestLostLeaseEndsTheWaitOfAChildForItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, s, waited := highlandertest.New().Node("a"), oneForOne(), make(chan time.Duration)
		suite.Must(t, s.Add(asSingleton(time.Minute)(node, func(ctx context.Context) error {
			time.AfterFunc(time.Second, func() { _ = node.Close() })
			waited <- timeRemoval(context.WithoutCancel(ctx), t, s)
			return nil
		})))
		keepServing(t, s)
		if got := <-waited; got != time.Second {
			t.Errorf("Remove waits for %v", got)
		}
	})
}

func TestChildThatIsStoppingDoesNotWaitForItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, waited := oneForOne(), make(chan time.Duration)
		work := highlander.ServiceFunc(func(ctx context.Context) error {
			<-ctx.Done()
			time.Sleep(4 * time.Second)
			waited <- timeRemoval(context.WithoutCancel(ctx), t, s)
			return nil
		})
		sick := highlander.WithHealthCheck(highlander.HealthCheck{Check: func(context.Context) error { return errors.New("sick") }})
		suite.Must(t, s.Add(highlander.Wrap(highlandertest.New().Node("a"), highlander.ChildSpec{ID: "x", Service: work}, sick)))
		keepServing(t, s)
		if got := <-waited; got != 0 {
			t.Errorf("Remove waits for %v", got)
		}
	})
}
