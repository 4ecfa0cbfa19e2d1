package highlander_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"regexp"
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
	report, err := f.open("operator").Inspect(f.t.Context())
	suite.Must(f.t, err)
	return report
}

func missingVolume() *volume {
	v := new(volume)
	v.missing.Store(true)
	return v
}

var failingCheck = regexp.MustCompile(`the eligibility check fails on [^:]+: not mounted$`)

func TestStatusGivesTheErrorOfTheCheckWhenNoNodeIsEligible(t *testing.T) {
	for name, play := range map[string]func(fleet){
		"a first deploy": func(f fleet) { f.start("a", missingVolume()) },
		"a first deploy with an hourly check": func(f fleet) {
			check := func(context.Context) error { return errors.New("not mounted") }
			f.start("a", missingVolume(), highlander.WithEligibility(highlander.Eligibility{Check: check, Interval: time.Hour}))
		},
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
				if !failingCheck.MatchString(p.Text()) || p.Severity != problems.Error || p.ForgetCommand() != "" {
					t.Errorf("status shows %q and advises %q for %+v", p.Text(), p.ForgetCommand(), report)
				}
			})
		})
	}
}

func TestIneligibleNodeLeavesTheRecordAsItIs(t *testing.T) {
	for name, child := range map[string]highlander.ChildSpec{
		"a child that has finished": {Restart: highlander.Transient, Service: highlander.ServiceFunc(func(context.Context) error { return nil })},
		"a child that has failed": {MaxRestarts: -1, Service: highlander.ServiceFunc(func(context.Context) error {
			return hooks.OutputError{Err: errors.New("exit status 1"), Output: "no database"}
		})},
	} {
		t.Run(name, func(t *testing.T) {
			onBothClusters(t, func(t *testing.T, open nodeOpener) {
				f := fleet{t, open}
				f.start("b", missingVolume())
				child.ID = "x"
				node := open("a")
				_ = highlander.Wrap(node, child, highlander.WithReleaseWhenDone(), highlander.WithLogger(suite.Logger())).Serve(t.Context())
				suite.Must(t, node.Close())
				before := f.inspect().IDs

				f.start("c", missingVolume())
				if after := f.inspect().IDs; len(before[0].History) != 1 || !reflect.DeepEqual(after, before) {
					t.Errorf("the status was %+v, and is %+v", before, after)
				}
			})
		})
	}
}

func TestMoveToAnIneligibleNodeIsRefusedUntilItsCheckPasses(t *testing.T) {
	onBothClusters(t, func(t *testing.T, open nodeOpener) {
		f, v := fleet{t, open}, missingVolume()
		f.start("a", new(volume))
		f.start("b", new(volume))
		f.start("c", v)
		before := f.inspect()
		members := slices.DeleteFunc(before.Members, func(m highlander.Member) bool { return len(hooks.FailedChecksIn(m.Hint)) == 0 })
		target, operator := members[0].Node, open("operator")

		err := operator.Move(t.Context(), "x", target)
		time.Sleep(time.Minute)
		if holder := f.inspect().IDs[0].Holder; err == nil || holder != before.IDs[0].Holder {
			t.Errorf("Move returns %v, and the holder is %+v", err, holder)
		}

		v.missing.Store(false)
		time.Sleep(time.Minute)
		suite.Must(t, operator.Move(t.Context(), "x", target))
		time.Sleep(time.Minute)
		if holder := f.inspect().IDs[0].Holder; holder.Node != target {
			t.Errorf("the holder is %+v, want %s", holder, target)
		}
	})
}

func TestChangingErrorOfACheckIsPublishedOnceAMinute(t *testing.T) {
	onBothClusters(t, func(t *testing.T, open nodeOpener) {
		f, began := fleet{t, open}, time.Now()
		check := func(context.Context) error {
			return fmt.Errorf("failed at %v", time.Since(began).Truncate(time.Second))
		}
		stop := f.start("a", new(volume), highlander.WithEligibility(highlander.Eligibility{Check: check}))
		time.Sleep(30 * time.Second)
		if p, _ := problems.Assess(f.inspect(), time.Now()).ProblemOf("x"); !strings.HasSuffix(p.Text(), "failed at 1m0s") {
			t.Errorf("after 90 s, status shows %q", p.Text())
		}

		stop()
		if ids := f.inspect().IDs; len(ids) > 0 {
			t.Errorf("an id that no node wants, and none has held, is listed: %+v", ids)
		}
	})
}

func TestStatusKeepsTheErrorOfANodeThatBacksOff(t *testing.T) {
	onBothClusters(t, func(t *testing.T, open nodeOpener) {
		f := fleet{t, open}
		f.start("a", missingVolume(), highlander.WithEligibility(highlander.Eligibility{Check: func(context.Context) error { return nil }}), highlander.WithBackoff(time.Hour))
		time.Sleep(2 * time.Hour)
		f.start("b", missingVolume())

		// The back-off has a jitter, so the first node may be trying again.
		report := f.inspect()
		p, _ := problems.Assess(report, time.Now()).ProblemOf("x")
		isVacant := report.IDs[0].State == highlander.IDVacant
		if p.Kind != problems.CrashLoop || !strings.Contains(p.Text(), "cannot read the spool") || failingCheck.MatchString(p.Text()) != isVacant {
			t.Errorf("status shows %q", p.Text())
		}
	})
}

// A node whose revision has failed stands aside. Its failure is what an operator needs to see.
func TestNodeThatStandsAsidePublishesNoFailedCheck(t *testing.T) {
	onBothClusters(t, func(t *testing.T, open nodeOpener) {
		f := fleet{t, open}
		stop := f.start("old", new(volume))
		aside := func(context.Context) error { return hooks.AsideError{Err: errors.New("the revision has failed")} }
		f.start("new", new(volume), highlander.WithEligibility(highlander.Eligibility{Check: aside}))
		stop()
		time.Sleep(time.Minute)

		if p, _ := problems.Assess(f.inspect(), time.Now()).ProblemOf("x"); !strings.HasSuffix(p.Text(), "which was stopped") {
			t.Errorf("status shows %q", p.Text())
		}
	})
}

func TestIDThatWasNeverHeldHasAFirstEntryButNoLastHolder(t *testing.T) {
	onBothClusters(t, func(t *testing.T, open nodeOpener) {
		f := fleet{t, open}
		f.start("a", missingVolume())
		report := f.inspect()
		want := []highlander.LeaseEnd{{Node: report.Members[0].Node, Reason: highlander.ReasonIneligible}}
		if got := report.IDs[0].History; !slices.Equal(got, want) {
			t.Errorf("the history is %+v, want %+v", got, want)
		}
		p, _ := problems.Assess(report, time.Now()).ProblemOf("x")
		if news := problems.NewsOf(report.IDs); strings.Contains(p.Text(), "last on") || !p.Since.IsZero() || len(news) > 0 {
			t.Errorf("status shows %q and %+v", p.Text(), news)
		}

		f.start("b", new(volume))
		if got := f.inspect().IDs[0].History; len(got) > 0 {
			t.Errorf("the first holder has the history %+v", got)
		}
	})
}
