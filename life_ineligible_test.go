package highlander_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander"
	"highlander/internal/hooks"
	"highlander/internal/ops/alarm"
	"highlander/internal/ops/problems"
	"highlander/internal/test/suite"
)

// fleet runs replicas of the worker x in virtual time.
type fleet struct {
	t    *testing.T
	open nodeOpener
}

// start runs a replica until stop is called or the test ends. Its child fails while v is missing.
func (f fleet) start(host string, v *volume, opts ...highlander.Option) (stop func()) {
	work := func(ctx context.Context) error {
		for ctx.Err() == nil && !v.missing.Load() {
			time.Sleep(time.Second)
		}
		return errors.New("cannot read the spool")
	}
	node := f.open(host)
	opts = append([]highlander.Option{v.option(), highlander.WithLogger(suite.Logger())}, opts...)

	ctx, cancel := context.WithCancel(f.t.Context())
	var serving sync.WaitGroup
	serving.Go(func() { suite.Must(f.t, errors.Join(highlander.Serve(ctx, node, "x", work, opts...), node.Close())) })
	stop = func() {
		cancel()
		serving.Wait()
	}
	f.t.Cleanup(stop)
	time.Sleep(time.Minute)
	return stop
}

func (f fleet) inspect() highlander.Report {
	report, err := f.open("operator").(highlander.Inspector).Inspect(f.t.Context())
	suite.Must(f.t, err)
	return report
}

func missingVolume() *volume {
	v := new(volume)
	v.missing.Store(true)
	return v
}

func TestStatusGivesTheErrorOfTheCheckWhenNoNodeIsEligible(t *testing.T) {
	for name, play := range map[string]func(fleet){
		"a first deploy": func(f fleet) { f.start("a", missingVolume()) },
		"a rolling deploy": func(f fleet) {
			stop := f.start("old", new(volume))
			f.start("a", missingVolume())
			f.start("b", missingVolume())
			stop()
		},
		"a rolling deploy just after a failure": func(f fleet) {
			v := new(volume)
			stop := f.start("old", v, highlander.WithEligibility(highlander.Eligibility{Check: func(context.Context) error { return nil }}))
			f.start("a", missingVolume())
			v.missing.Store(true)
			time.Sleep(2 * time.Second)
			stop()
		},
		"the only eligible node comes and goes": func(f fleet) {
			f.start("a", missingVolume())
			f.start("b", new(volume))()
		},
		"a former holder is left": func(f fleet) {
			v := new(volume)
			f.start("a", v)
			stop := f.start("b", new(volume))
			v.missing.Store(true)
			time.Sleep(time.Hour)
			stop()
		},
		"all nodes lose a mount, and the child fails first": func(f fleet) {
			v := new(volume)
			for _, host := range []string{"a", "b", "c"} {
				f.start(host, v)
				time.Sleep(time.Second)
			}
			v.missing.Store(true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onBothClusters(t, func(t *testing.T, open nodeOpener) {
				f := fleet{t, open}
				play(f)
				time.Sleep(alarm.ReportAfter - time.Second)
				report := f.inspect()
				p, _ := problems.Assess(report, time.Now()).ProblemOf("x")
				if !strings.HasSuffix(p.Text(), "which failed its eligibility check: not mounted") || p.ForgetCommand() != "" {
					t.Errorf("status shows %q and advises %q for %+v", p.Text(), p.ForgetCommand(), report)
				}

				time.Sleep(time.Hour)
				if before, now := report.IDs[0].History[0], f.inspect().IDs[0].History[0]; now != before {
					t.Errorf("the nodes keep taking the lease: %+v follows %+v", now, before)
				}
			})
		})
	}
}

func TestRestartOfTheOnlyEligibleNodeLeavesNoRecord(t *testing.T) {
	onBothClusters(t, func(t *testing.T, open nodeOpener) {
		f := fleet{t, open}
		stop := f.start("a", new(volume))
		f.start("b", missingVolume())
		stop()
		time.Sleep(8 * time.Second)
		f.start("a", new(volume))

		if id := f.inspect().IDs[0]; id.Failure != nil || len(id.History) != 1 {
			t.Errorf("the status is %+v", id)
		}
	})
}

// A lookup from before the check would be out of date, and the node would queue behind the new holder.
func TestNodeWithASlowFailingCheckIsNoStandby(t *testing.T) {
	onBothClusters(t, func(t *testing.T, open nodeOpener) {
		f := fleet{t, open}
		checking, fail := make(chan struct{}, 100), make(chan struct{}, 1)
		check := func(ctx context.Context) error {
			checking <- struct{}{}
			select {
			case <-fail:
			case <-ctx.Done():
			}
			return errors.New("not mounted")
		}
		fail <- struct{}{}
		f.start("b", new(volume), highlander.WithEligibility(highlander.Eligibility{Check: check, Timeout: time.Hour}))
		<-checking
		<-checking // the second check has begun while the id had no holder
		f.start("a", new(volume))

		fail <- struct{}{}
		time.Sleep(time.Second)
		if holder := f.inspect().IDs[0].Holder; holder.Node == "" || holder.Next != "" {
			t.Errorf("the holder is %+v, want one without a standby", holder)
		}
	})
}

func TestIneligibleNodeKeepsTheErrorOfANodeThatBacksOff(t *testing.T) {
	onBothClusters(t, func(t *testing.T, open nodeOpener) {
		f := fleet{t, open}
		f.start("a", missingVolume(), highlander.WithEligibility(highlander.Eligibility{Check: func(context.Context) error { return nil }}), highlander.WithBackoff(time.Hour))
		time.Sleep(2 * time.Hour)
		f.start("b", missingVolume())

		// The back-off has a jitter, so the first node may have tried again since.
		id := f.inspect().IDs[0]
		hasRecorded := slices.ContainsFunc(id.History, func(e highlander.LeaseEnd) bool { return e.Reason == highlander.ReasonIneligible })
		if !hasRecorded || id.Failure.Error != "cannot read the spool" {
			t.Errorf("the status is %+v, with the failure %+v", id, id.Failure)
		}
	})
}

// A node whose revision has failed stands aside. Its failure is what an operator needs to see.
func TestNodeThatStandsAsideRecordsNothing(t *testing.T) {
	onBothClusters(t, func(t *testing.T, open nodeOpener) {
		f := fleet{t, open}
		stop := f.start("old", new(volume))
		aside := func(context.Context) error { return hooks.AsideError{Err: errors.New("the revision has failed")} }
		f.start("new", new(volume), highlander.WithEligibility(highlander.Eligibility{Check: aside}))
		stop()
		time.Sleep(time.Minute)

		if id := f.inspect().IDs[0]; id.Failure != nil || id.History[0].Reason != highlander.ReasonStopped {
			t.Errorf("the status is %+v", id)
		}
	})
}
