package highlander_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/monitoring"
	"highlander/internal/retry"
	"highlander/internal/test/suite"
)

// failingReplicas serves a child on the nodes of a cluster in memory, and notes the alarms.
type failingReplicas struct {
	t       *testing.T
	cluster *highlandertest.Cluster
	viewer  highlander.Inspector

	mu     sync.Mutex
	alarms []highlander.Failure
}

func serveFailing(t *testing.T, nodes int, spec highlander.ChildSpec, opts ...highlander.Option) *failingReplicas {
	r := &failingReplicas{t: t, cluster: highlandertest.New()}
	r.viewer = r.cluster.Node("viewer").(highlander.Inspector)
	ctx := monitoring.WithAlarm(t.Context(), func(_ string, f highlander.Failure, _ bool) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.alarms = append(r.alarms, f)
	})

	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	spec.ID = "x"
	opts = append(opts, highlander.WithBackoff(10*time.Second), highlander.WithLogger(suite.Logger()))
	for i := range nodes {
		serving.Go(func() { _ = highlander.Wrap(r.cluster.Node(fmt.Sprint("n", i)), spec, opts...).Serve(ctx) })
	}
	return r
}

// after lets virtual time pass, and returns the last failure and the alarms so far.
func (r *failingReplicas) after(d time.Duration) (highlander.Failure, []highlander.Failure) {
	r.t.Helper()
	retry.Sleep(r.t.Context(), d)
	report, err := r.viewer.Inspect(r.t.Context())
	if err != nil || report.IDs[0].Failure == nil {
		r.t.Fatalf("the report is %+v, error %v", report, err)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	return *report.IDs[0].Failure, slices.Clone(r.alarms)
}

// endsUntil returns a child that returns err after a second, until a time has passed, and then works.
func endsUntil(d time.Duration, err error) highlander.ServiceFunc {
	repaired := time.Now().Add(d)
	return func(ctx context.Context) error {
		if time.Now().After(repaired) {
			<-ctx.Done()
		}
		retry.Sleep(ctx, time.Second)
		return err
	}
}

func TestCrashLoopIsOneSeriesWithOneAlarm(t *testing.T) {
	broken := errors.New("no\npaper")
	for name, c := range map[string]struct {
		child func() highlander.Service
		want  string
	}{
		"a child":  {func() highlander.Service { return endsUntil(time.Hour, broken) }, "no paper"},
		"a daemon": {func() highlander.Service { return endsUntil(time.Hour, nil) }, "but is to run all the time"},
		"a tree": {func() highlander.Service {
			return highlander.Supervise(highlander.OneForOne, highlander.Supervise(highlander.OneForAll, endsUntil(time.Hour, broken)))
		}, "no paper"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				r := serveFailing(t, 3, highlander.ChildSpec{Service: c.child()})
				f, alarms := r.after(59 * time.Minute)
				if f.InRow < 100 || f.Since.Sub(began) > 5*time.Second || time.Since(f.Time) > 20*time.Second || f.Error[len(f.Error)-len(c.want):] != c.want {
					t.Errorf("after an hour of failures: %+v", f)
				}
				if len(alarms) != 1 || alarms[0].InRow != 3 {
					t.Errorf("the alarms are %+v", alarms)
				}

				if f, _ := r.after(3 * time.Minute); f.InRow != 0 || !f.Since.IsZero() || f.Error == "" {
					t.Errorf("after the repair: %+v", f)
				}
			})
		})
	}
}

func TestFailuresBetweenGoodRoundsAreNoCrashLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		round := 0
		r := serveFailing(t, 1, highlander.ChildSpec{Service: highlander.ServiceFunc(func(ctx context.Context) error {
			retry.Sleep(ctx, 10*time.Second)
			if round++; round%2 == 0 {
				return errors.New("no paper")
			}
			return nil
		})})
		if f, alarms := r.after(time.Hour); f.InRow > 1 || len(alarms) > 0 {
			t.Errorf("the failure is %+v, and the alarms are %+v", f, alarms)
		}
	})
}

func TestUnhealthyChildIsStuckUntilItReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		freed := make(chan struct{})
		deaf := highlander.ServiceFunc(func(ctx context.Context) error {
			<-freed
			<-ctx.Done()
			return nil
		})
		check := func(context.Context) error {
			select {
			case <-freed:
				return nil
			default:
				return errors.New("no progress")
			}
		}
		r := serveFailing(t, 1, highlander.ChildSpec{Service: deaf}, highlander.WithHealthCheck(highlander.HealthCheck{Check: check}))

		if f, _ := r.after(time.Hour); !f.Stuck || f.Error != "the child is unhealthy and does not stop: no progress" {
			t.Errorf("while it hangs: %+v", f)
		}
		close(freed)
		if f, _ := r.after(time.Second); f.Stuck {
			t.Errorf("after its restart: %+v", f)
		}
	})
}

func TestChildThatNoNodeMayRunIsListed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		never := highlander.ServiceFunc(func(context.Context) error {
			t.Error("the child runs")
			return nil
		})
		check := func(context.Context) error { return errors.New("no mount") }
		r := serveFailing(t, 2, highlander.ChildSpec{Service: never}, highlander.WithEligibility(highlander.Eligibility{Check: check}))

		retry.Sleep(t.Context(), time.Hour)
		report, _ := r.viewer.Inspect(t.Context())
		if len(report.IDs) != 1 || len(report.IDs[0].History) > 2 || report.IDs[0].History[0].Reason != highlander.ReasonIneligible || report.IDs[0].Failure.Error != "no mount" {
			t.Errorf("the report is %+v", report)
		}
	})
}
