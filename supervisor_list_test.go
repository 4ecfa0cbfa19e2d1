package highlander_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/highlandertest"
	"highlander/internal/test/suite"
	"highlander/store/storetest"
)

// keepServing serves s until stop is called or the test ends. Serve must not return before that.
func keepServing(t testing.TB, s *highlander.Supervisor) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := s.Serve(ctx); err != nil || ctx.Err() == nil {
			t.Errorf("Serve has returned %v", err)
		}
	})
	t.Cleanup(serving.Wait)
	return func() {
		cancel()
		serving.Wait()
	}
}

func worker(node highlander.Cluster, id string, serve highlander.ServiceFunc) *highlander.Singleton {
	return highlander.Wrap(node, highlander.ChildSpec{ID: id, Service: serve})
}

func TestChildrenComeAndGoBeforeAndDuringServe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl, s := newTimeline(), oneForOne()
		for _, name := range []string{"never", "before"} {
			suite.Must(t, s.Add(stopsIn(tl, name, time.Second)))
		}
		suite.Must(t, s.Remove(t.Context(), "never"))
		stop := keepServing(t, s)
		synctest.Wait()
		suite.Must(t, s.Remove(t.Context(), "before"))
		tl.add("empty")

		time.Sleep(time.Minute)
		for _, name := range []string{"b", "a"} {
			suite.Must(t, s.Add(stopsIn(tl, name, time.Second)))
		}
		synctest.Wait()
		stop()
		tl.mustBe(t, `
			0s before told: shutdown
			1s empty
			1m1s a told: shutdown
			1m2s b told: shutdown`)
	})
}

func TestJobMayRemoveItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl, node, s := newTimeline(), highlandertest.New().Node("a"), oneForOne()
		suite.Must(t, s.Add(cron.Wrap(node, cron.Job{ID: "once", Schedule: "@every 1m", Run: func(ctx context.Context) error {
			err := s.Remove(ctx, "once")
			tl.add("removed: %v, %v", err, ctx.Err())
			return err
		}})))
		keepServing(t, s)
		time.Sleep(time.Minute + time.Second)

		report, err := node.Inspect(t.Context())
		suite.Must(t, err)
		status, err := cron.DecodeStatus(report.IDs[0].Checkpoint)
		suite.Must(t, err)
		if run, _ := status.LastRun(); run.Outcome != cron.Succeeded {
			t.Errorf("the run is recorded as %+v", run)
		}
		time.Sleep(time.Hour)
		tl.mustBe(t, `1m0s removed: <nil>, <nil>`)
	})
}

func TestChildWaitsForTheRemovalOfOthersButNotForItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		s := oneForOne(stopsIn(tl, "sibling", time.Second))
		remover := highlander.ServiceFunc(func(ctx context.Context) error {
			time.Sleep(time.Minute)
			for _, name := range []string{"sibling", "parent"} {
				tl.add("%s removed: %v", name, s.Remove(ctx, name))
			}
			return nil
		})
		suite.Must(t, s.Add(highlander.Child{Name: "parent", Service: oneForOne(remover)}))
		keepServing(t, s)
		time.Sleep(time.Hour)
		tl.mustBe(t, `
			1m0s sibling told: shutdown
			1m1s sibling removed: <nil>
			1m1s parent removed: <nil>`)
	})
}

func TestEmptySupervisorWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { mustLast(t, oneForOne(oneForOne()), time.Hour) })
}

func TestRefusedChildHarmsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl, node := newTimeline(), highlandertest.New().Node("a")
		s, beside := oneForOne(stopsIn(tl, "sound", 0)), oneForOne()
		app := oneForOne(highlander.Wrap(node, highlander.ChildSpec{ID: "above", Service: s}), beside)
		keepServing(t, app)
		suite.Must(t, beside.Add(worker(node, "beside", untilStopped)))
		synctest.Wait()

		for want, child := range map[string]highlander.Service{
			`Child.Service is nil`: nil,
			`cron: job "j"`:        cron.Wrap(node, cron.Job{ID: "j", Schedule: "0 24 * * *", Run: untilStopped}),
			`"sound": the supervisor has a child of that name`: named("sound", untilStopped),
			`has the id "above"`:         worker(node, "above", untilStopped),
			`has the id "beside"`:        oneForOne(worker(node, "beside", untilStopped)),
			`have the id "twice"`:        oneForOne(worker(node, "twice", untilStopped), worker(node, "twice", untilStopped)),
			`it contains the supervisor`: app,
		} {
			if err := s.Add(child); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("error is %v, want %q", err, want)
			}
		}
		mustSay(t, s.Remove(t.Context(), "j"), `highlander: remove child "j": the supervisor has no child of that name`)

		suite.Must(t, beside.Remove(t.Context(), "beside"))
		moved := worker(node, "beside", untilStopped)
		suite.Must(t, s.Add(moved))
		mustBeIn(t, moved, highlander.Running)
		tl.mustBe(t, "")
	})
}

func TestOnlyOneForOneChangesItsChildren(t *testing.T) {
	s := highlander.Supervise(highlander.RestForOne, named("a", untilStopped))
	for _, err := range []error{s.Add(named("b", untilStopped)), s.Remove(t.Context(), "a")} {
		if !strings.Contains(fmt.Sprint(err), "OneForOne") {
			t.Errorf("error is %v, want one that names the strategy", err)
		}
	}
}

func TestChildThatIsSlowToGoKeepsOnlyItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		s := oneForOne(stopsIn(tl, "slow", time.Minute), named("other", failsAfter(time.Second, time.Hour)))
		s.Logger = logTo(tl, slog.LevelWarn)
		keepServing(t, s)
		synctest.Wait()

		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		mustMatch(t, s.Remove(ctx, "slow"), context.DeadlineExceeded)
		mustSay(t, s.Add(named("slow", untilStopped)), `highlander: add child "slow": a child of that name was removed, and has not stopped yet`)
		time.Sleep(time.Minute)
		suite.Must(t, s.Add(named("slow", untilStopped)))
		tl.mustBe(t, `
			0s slow told: shutdown
			1s other: supervised child failed, restarting it
			5s slow: supervised child is still running after its time to stop`)
	})
}

func TestChildChangesItsSupervisorWhileThatWaitsForIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := oneForOne(named("first", untilStopped))
		suite.Must(t, s.Add(named("manager", func(ctx context.Context) error {
			<-ctx.Done()
			suite.Must(t, s.Add(named("late", failAtOnce)))
			suite.Must(t, s.Remove(context.WithoutCancel(ctx), "first"))
			return nil
		})))
		mustLast(t, s, time.Minute)
	})
}

func TestAddedChildGetsItsTimeToStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl, s := newTimeline(), oneForOne()
		tree := highlander.Wrap(highlandertest.New().Node("a"), highlander.ChildSpec{ID: "tree", Service: oneForOne(stopsIn(tl, "pool", 0), s)})
		stop := keepServing(t, oneForOne(stopsIn(tl, "web", 0), tree))
		synctest.Wait()

		slow := stopsIn(tl, "slow", time.Minute)
		slow.Shutdown = time.Hour
		suite.Must(t, s.Add(slow))
		synctest.Wait()
		stop()
		tl.mustHave(t, "0s slow told: shutdown", "1m0s pool told: shutdown", "1m0s web told: shutdown")
	})
}

func TestChildThatIsRemovedDuringItsPauseIsNoCrashLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := highlandertest.New().Node("a")
		s := oneForOne(highlander.Child{Name: "broken", Service: failsAfter(0), Backoff: time.Hour})
		tree := replica(t, node, s.Serve)
		time.Sleep(time.Hour)

		suite.Must(t, s.Remove(t.Context(), "broken"))
		failure, exits := idStatus(t, node).Failure, tree.Failures().Exits
		if time.Sleep(2 * time.Hour); failure.InRow != 0 || tree.Failures().Exits != exits {
			t.Errorf("status shows %+v, and %d failures have become %d", failure, exits, tree.Failures().Exits)
		}
	})
}

func TestIDIsForgottenWhenAllReplicasHaveRemovedIt(t *testing.T) {
	for name, test := range map[string]struct {
		serve       highlander.ServiceFunc
		lag, outage time.Duration
		exits       bool
	}{
		"in turn":               {serve: untilStopped, lag: time.Minute},
		"at once":               {serve: untilStopped},
		"in a crash loop":       {serve: failAtOnce},
		"in an outage":          {serve: untilStopped, outage: time.Minute},
		"just before they exit": {serve: untilStopped, lag: time.Minute, exits: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := storetest.NewServer()
				var removing sync.WaitGroup
				for i := range 3 {
					node, tenant := storeNode(t, server.Open()), oneForOne()
					for id := range 10 {
						suite.Must(t, tenant.Add(worker(node, fmt.Sprint(id), test.serve)))
					}
					s := oneForOne(highlander.Child{Name: "tenant", Service: tenant})
					stop := keepServing(t, s)
					removing.Go(func() {
						time.Sleep(20*time.Second + time.Duration(i)*test.lag)
						if suite.Must(t, s.Remove(t.Context(), "tenant")); test.exits {
							stop()
						}
					})
				}
				expectIDs := func(want int) {
					if report, err := storeNode(t, server.Open()).Inspect(t.Context()); err != nil || len(report.IDs) != want {
						t.Errorf("the cluster lists %d ids, want %d: %v", len(report.IDs), want, err)
					}
				}

				time.Sleep(15*time.Second + 2*test.lag)
				expectIDs(10)
				time.AfterFunc(test.outage, server.Hang())
				removing.Wait()
				time.Sleep(test.outage + 20*time.Second)
				expectIDs(0)
			})
		})
	}
}

func TestJobThatIsReplacedAtItsTickRunsThatTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl, node := newTimeline(), highlandertest.New().Node("a")
		job := func(name string) *cron.Scheduler {
			return cron.Wrap(node, cron.Job{ID: "job", Schedule: "* * * * *", Run: func(context.Context) error {
				tl.add("%s runs", name)
				return nil
			}})
		}
		s := oneForOne(highlander.Child{Name: "tenant", Service: oneForOne(job("old"))})
		keepServing(t, s)
		time.Sleep(59 * time.Second)

		suite.Must(t, s.Remove(t.Context(), "tenant"))
		if state := idStatus(t, node).State; state != highlander.IDFinished {
			t.Errorf("the removed job is %s, which status reports as a problem", state)
		}
		time.Sleep(2 * time.Second)
		suite.Must(t, s.Add(job("new")))
		tl.mustBe(t, "1m1s new runs")
	})
}

// BenchmarkAdd adds a child, waits for its start, and removes it.
func BenchmarkAdd(b *testing.B) {
	for _, others := range []int{10, 10_000} {
		b.Run(fmt.Sprint("beside-", others), func(b *testing.B) {
			s, started := oneForOne(), make(chan struct{})
			keepServing(b, s)
			add := func(name string) {
				suite.Must(b, s.Add(named(name, func(ctx context.Context) error {
					started <- struct{}{}
					return untilStopped(ctx)
				})))
				<-started
			}
			for i := range others {
				add(fmt.Sprint(i))
			}

			for b.Loop() {
				add("new")
				suite.Must(b, s.Remove(b.Context(), "new"))
			}
		})
	}
}
