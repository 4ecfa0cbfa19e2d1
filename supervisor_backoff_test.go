package highlander_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/test/suite"
)

// dependent is a service that fails during the outages of its database. It notes when it starts.
// Read starts only when it is no longer served.
type dependent struct {
	began   time.Time
	outages [][2]time.Duration // from and to
	starts  []time.Duration
}

func failsDuring(outages ...[2]time.Duration) *dependent {
	return &dependent{began: time.Now(), outages: outages}
}

func (d *dependent) Serve(ctx context.Context) error {
	now := time.Since(d.began)
	d.starts = append(d.starts, now)

	var down <-chan time.Time
	if i := slices.IndexFunc(d.outages, func(o [2]time.Duration) bool { return now < o[1] }); i >= 0 {
		down = time.After(d.outages[i][0] - now)
	}
	select {
	case <-down:
		return errors.New("connection refused")
	case <-ctx.Done():
		return nil
	}
}

func backsOff(s highlander.Service, maxPause time.Duration) highlander.Child {
	return highlander.Child{Name: "dependent", Service: s, Backoff: maxPause}
}

func mustLast(t *testing.T, s *highlander.Supervisor, d time.Duration) {
	t.Helper()
	s.Logger = suite.Logger()
	if took, err := serveFor(t, s, d); err != nil || took != d {
		t.Fatalf("Serve returned %v after %v, want nil after %v", err, took, d)
	}
}

func TestChildWithBackoffOutlastsOutages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const maxPause = 8 * time.Second
		d, web := failsDuring([2]time.Duration{0, time.Minute}, [2]time.Duration{time.Hour, time.Hour + time.Minute}), failsDuring()
		mustLast(t, oneForOne(backsOff(d, maxPause), web), 2*time.Hour)
		if len(web.starts) != 1 {
			t.Errorf("its sibling has started at %v", web.starts)
		}

		// The second outage begins with three restarts and the shortest pause again.
		second := slices.Index(d.starts, time.Hour)
		for _, starts := range [][]time.Duration{d.starts[3:second], d.starts[second+2:]} {
			if starts[0]%time.Hour != 0 || starts[len(starts)-1]%time.Hour < time.Minute {
				t.Fatalf("it has started at %v", d.starts)
			}
			for i, most := 1, time.Second; i < len(starts); i, most = i+1, min(2*most, maxPause) {
				if pause := starts[i] - starts[i-1]; pause < most/2 || pause > most {
					t.Errorf("pause %d is %v, want %v to %v", i, pause, most/2, most)
				}
			}
		}
	})
}

func TestSupervisorStopsDuringAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mustLast(t, oneForOne(backsOff(failsDuring([2]time.Duration{0, time.Hour}), time.Hour)), 10*time.Minute)
	})
}

func TestChildWithBackoffLeavesItsSiblingsTheirRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failures := 0
		flaky := highlander.ServiceFunc(func(ctx context.Context) error {
			if failures++; failures > highlander.DefaultMaxRestarts {
				return untilStopped(ctx)
			}
			time.Sleep(time.Second)
			return errors.New("boom")
		})
		mustLast(t, oneForOne(backsOff(failsDuring([2]time.Duration{0, time.Hour}), time.Second), flaky), time.Minute)
	})
}

func TestSiblingsOfTheStrategyPauseToo(t *testing.T) {
	for _, strategy := range []highlander.Strategy{highlander.OneForAll, highlander.RestForOne} {
		synctest.Test(t, func(t *testing.T) {
			earlier, d, later := failsDuring(), failsDuring([2]time.Duration{time.Second, time.Minute}), failsDuring()
			mustLast(t, highlander.Supervise(strategy, earlier, backsOff(d, time.Minute), later), time.Hour)

			want := d.starts
			if strategy == highlander.RestForOne {
				want = want[:1]
			}
			if !slices.Equal(earlier.starts, want) || !slices.Equal(later.starts, d.starts) {
				t.Errorf("with strategy %d, the starts are\n%v\n%v\n%v", strategy, earlier.starts, d.starts, later.starts)
			}
		})
	}
}

func TestRestartOfAnEarlierSiblingDoesNotEndAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, later := failsDuring([2]time.Duration{0, time.Hour}), failsDuring()
		mustLast(t, highlander.Supervise(highlander.RestForOne, highlander.ServiceFunc(func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
			defer cancel()
			<-ctx.Done()
			return nil
		}), backsOff(d, time.Minute), later), 450*time.Millisecond)

		if len(d.starts) != 4 || len(later.starts) != 4 {
			t.Errorf("the starts are %v and %v, want four each before the pause", d.starts, later.starts)
		}
	})
}

func TestBackoffContainsAnEscalationButNotAClosedCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := highlandertest.New().Node("a")
		d := failsDuring([2]time.Duration{0, time.Minute})
		worker := highlander.Wrap(node, highlander.ChildSpec{ID: "worker", Service: failsDuring()})
		app := oneForOne(backsOff(oneForOne(oneForOne(d), worker), 10*time.Second))
		app.Logger = suite.Logger()
		time.AfterFunc(time.Hour, func() { _ = node.Close() })

		if took, err := serveFor(t, app, 2*time.Hour); !errors.Is(err, highlander.ErrClosed) || took != time.Hour {
			t.Errorf("Serve returned %v after %v, want ErrClosed after an hour", err, took)
		}
		if last := d.starts[len(d.starts)-1]; d.starts[4] == 0 || last < time.Minute {
			t.Errorf("it has started at %v, want four starts before the first pause, and one after the outage", d.starts)
		}
	})
}

func TestPauseInATreeIsNoRecovery(t *testing.T) {
	for name, wrap := range map[string]func(highlander.Service) highlander.Service{
		"child":      func(s highlander.Service) highlander.Service { return s },
		"supervisor": func(s highlander.Service) highlander.Service { return oneForOne(s) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node := highlandertest.New().Node("a")
				d := failsDuring([2]time.Duration{0, time.Hour})
				tree := oneForOne(backsOff(wrap(d), 10*time.Minute))
				singleton := highlander.Wrap(node, highlander.ChildSpec{ID: "tree", Service: tree}, highlander.WithLogger(suite.Logger()))
				ctx, stop := context.WithCancel(t.Context())
				served := make(chan error)
				go func() { served <- singleton.Serve(ctx) }()

				inRowAfter := func(wait time.Duration) int {
					time.Sleep(wait)
					report, err := node.Inspect(ctx)
					suite.Must(t, err)
					return report.IDs[0].Failure.InRow
				}
				for minute := range 59 {
					if inRow := inRowAfter(time.Minute); inRow < 3 {
						t.Errorf("in minute %d, status shows %d failures in a row", minute, inRow)
					}
				}
				if inRow := inRowAfter(13 * time.Minute); inRow != 0 {
					t.Errorf("after the outage, status shows %d failures in a row", inRow)
				}

				stop()
				<-served
				if exits, leases := singleton.Failures().Exits, singleton.Status().Acquired; exits != len(d.starts)-1 || leases != 1 {
					t.Errorf("%d starts count as %d failures, in %d leases", len(d.starts), exits, leases)
				}
			})
		})
	}
}

func TestPauseInATreeIsACrashLoopAfterALongerRunToo(t *testing.T) {
	for name, result := range map[string]error{"failures": errors.New("connection refused"), "clean exits": nil} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began, longRunEnded := time.Now(), make(chan struct{})
				runLong := sync.OnceFunc(func() {
					time.Sleep(30 * time.Second) // counts as a recovery, but does not reset the pauses
					close(longRunEnded)
				})
				child := highlander.ServiceFunc(func(context.Context) error {
					if time.Since(began) > 20*time.Minute {
						runLong()
					}
					return result
				})

				node := highlandertest.New().Node("a")
				spec := highlander.ChildSpec{ID: "tree", Service: oneForOne(backsOff(child, 10*time.Minute))}
				ctx, stop := context.WithCancel(t.Context())
				served := make(chan error)
				go func() { served <- highlander.Wrap(node, spec, highlander.WithLogger(suite.Logger())).Serve(ctx) }()

				<-longRunEnded
				time.Sleep(time.Minute)
				report, err := node.Inspect(ctx)
				suite.Must(t, err)
				if inRow := report.IDs[0].Failure.InRow; inRow < 3 {
					t.Errorf("during the pause, status shows %d failures in a row", inRow)
				}

				stop()
				<-served
			})
		})
	}
}
