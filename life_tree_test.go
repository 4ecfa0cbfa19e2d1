package highlander_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
)

// These tests have a supervisor as the child of a singleton.

// unobserved keeps the events of the singleton off the timeline.
var unobserved = highlander.WithObserver(func(highlander.Event) {})

func idStatus(t *testing.T, node highlander.Cluster) highlander.IDStatus {
	t.Helper()
	synctest.Wait()
	report, err := node.Inspect(t.Context())
	if err != nil || len(report.IDs) != 1 {
		t.Fatalf("Inspect: %+v, %v", report, err)
	}
	return report.IDs[0]
}

func TestTreeWithASlowlyFailingChildMovesAndShowsWhy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := highlandertest.New()
		a := cluster.Node("a")
		tree := oneForOne(highlander.ServiceFunc(untilStopped), oneForOne(oneForOne(failsAfter(25*time.Second))))
		broken := replica(t, a, tree.Serve)
		sound := replica(t, cluster.Node("b"), untilStopped)

		time.Sleep(99 * time.Second) // the tree has run for more than a minute, but was not healthy
		if status := idStatus(t, a); status.Failures != 3 || broken.Failures().Exits != 3 || broken.Status().Restarts != 3 {
			t.Errorf("%+v, %+v; want three failures", status, broken.Failures())
		}

		time.Sleep(time.Second)
		mustBeIn(t, sound, highlander.Running)
		if history := idStatus(t, a).History; len(history) != 1 || history[0].Reason != highlander.ReasonFailed {
			t.Errorf("history is %+v, want a failure", history)
		}
	})
}

func TestTreeThatFailsFastEndsServeWithThePathOfTheChild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		ingest := highlander.Child{Name: "ingest", Service: oneForOne(named("reader", failsAfter(time.Second)))}
		r := serve(t, tl, highlander.ChildSpec{Service: oneForOne(ingest), MaxRestarts: 1, Window: time.Minute})
		r.cluster.grant(t)
		time.Sleep(time.Hour)

		mustMatch(t, r.returned(t), highlander.ErrTooManyRestarts, errBoom)
		tl.mustBe(t, fmt.Sprintf(`
			0s waiting
			0s acquired #1
			0s started #1
			1s restarted #1: worker/ingest/reader: boom
			2s failed #1: %s
			2s gave-up #1: %[1]s
			2s release called
			2s released #1`, `too many restarts of child "worker/ingest/reader": more than 1 within 1m0s; the last failure: boom`))
	})
}

func TestFailuresOfATreeAreShownUntilItHasBeenHealthyForAMinute(t *testing.T) {
	check := highlander.HealthCheck{Check: func(context.Context) error { return nil }, Interval: time.Second}
	for _, opts := range [][]highlander.Option{nil, {highlander.WithHealthCheck(check)}} {
		synctest.Test(t, func(t *testing.T) {
			node := highlandertest.New().Node("a")
			replica(t, node, oneForOne(failsAfter(30*time.Second, 30*time.Second, time.Hour)).Serve, opts...)
			time.Sleep(119 * time.Second)
			if failures := idStatus(t, node).Failures; failures != 2 {
				t.Errorf("%d failures are shown, want 2", failures)
			}
			time.Sleep(2 * time.Second)
			if failures := idStatus(t, node).Failures; failures != 0 {
				t.Errorf("%d failures are shown after a healthy minute", failures)
			}
		})
	}
}

// Each run of the tree lasts more than a minute, and so does its stop.
func TestBackoffGrowsForATreeThatKeepsFailing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var last, before time.Time
		var pause time.Duration
		observer := highlander.WithObserver(func(e highlander.Event) {
			if before, last = last, e.Time; e.Kind == highlander.EventWaiting {
				pause = last.Sub(before)
			}
		})
		slow := stopsIn(newTimeline(), "slow", 2*time.Minute)
		slow.Shutdown = time.Hour
		spec := highlander.ChildSpec{ID: "worker", Service: oneForOne(slow, failsAfter(20*time.Second))}

		_, err := serveFor(t, highlander.Wrap(highlandertest.New().Node("a"), spec, observer, highlander.WithBackoff(time.Minute)), time.Hour)
		if mustMatch(t, err, highlander.ErrShutdown); pause < 30*time.Second {
			t.Errorf("the last pause was %v, want half a minute or more", pause)
		}
	})
}

func TestTreePassesTheLeaseAndTheCauseDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		first := named("first", func(ctx context.Context) error {
			lease, _ := highlander.FromContext(ctx)
			tl.add("first has %s #%d", lease.ID, lease.Token())
			return stopsIn(tl, "first", 4*time.Second).Serve(ctx)
		})
		r := serve(t, tl, highlander.ChildSpec{Service: oneForOne(oneForOne(first), stopsIn(tl, "second", 4*time.Second))},
			highlander.WithObserver(func(e highlander.Event) {
				if e.Kind == highlander.EventOverrun {
					t.Error("the singleton does not allow for the sum of the children's times")
				}
			}))
		r.cluster.grant(t)
		if err := r.Move(t.Context()); err != nil {
			t.Fatal(err)
		}

		tl.mustBe(t, `
			0s first has worker #1
			0s second told: moved to another node
			4s first told: moved to another node
			8s release called`)
		if got := r.cluster.acquired[0].StopWithin; got != highlander.DefaultShutdown {
			t.Errorf("it asks for %v after a loss, want the time of its slowest child", got)
		}
	})
}

func TestLostLeaseTellsAllChildrenAtOnce(t *testing.T) {
	for name, test := range map[string]struct {
		before func(*rig)
		failAt time.Duration
		want   []string
	}{
		"while it runs":         {func(*rig) {}, time.Hour, []string{"2s last told: lease lost"}},
		"during a planned stop": {func(r *rig) { r.end() }, time.Hour, []string{"0s last told: shutdown"}},
		"during a restart":      {func(*rig) {}, time.Second, []string{"1s last told: shutdown"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tl := newTimeline()
				inner := oneForOne(stopsIn(tl, "a", 3*time.Second), stopsIn(tl, "b", 3*time.Second))
				rest := highlander.Supervise(highlander.OneForAll, failsAfter(test.failAt), stopsIn(tl, "c", 3*time.Second),
					named("last", func(ctx context.Context) error {
						_ = stopsIn(tl, "last", 0).Serve(ctx)
						time.Sleep(time.Minute - time.Since(tl.start))
						return nil
					}))
				r := serve(t, tl, highlander.ChildSpec{Service: oneForOne(named("inner", inner.Serve), rest)}, unobserved)
				lease := r.cluster.grant(t)

				test.before(r)
				time.Sleep(2 * time.Second)
				lease.lose(highlander.ErrLeaseLost, 5*time.Second)
				time.Sleep(time.Minute)
				tl.mustHave(t, append(test.want,
					"2s a told: lease lost", "2s b told: lease lost", "2s c told: lease lost", "1m0s release called")...)
			})
		})
	}
}

func TestAllChildrenAreToldWhenTheShutdownOfTheSingletonIsUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		tree := oneForOne(stopsIn(tl, "a", time.Second), stopsIn(tl, "b", time.Second), stopsIn(tl, "c", 4*time.Second))
		r := serve(t, tl, highlander.ChildSpec{Service: tree, Shutdown: 2 * time.Second}, unobserved)
		r.cluster.grant(t)
		r.end()
		time.Sleep(time.Minute)
		tl.mustHave(t, "0s c told: shutdown", "2s b told: shutdown", "2s a told: shutdown", "4s release called")
	})
}

func TestChildThatHoldsUpARestartMakesTheTreeUnhealthy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		tree := highlander.Supervise(highlander.OneForAll, failsAfter(time.Second, time.Hour), stopsIn(tl, "stuck", time.Minute))
		r := serve(t, tl, highlander.ChildSpec{Service: tree}, highlander.WithObserver(func(e highlander.Event) {
			if e.Kind == highlander.EventUnhealthy {
				tl.event(e)
			}
		}))
		r.cluster.grant(t)

		time.Sleep(20 * time.Second)
		if status := r.Status(); !status.Hung || status.State != highlander.Stopping {
			t.Errorf("status is %+v, want a hung child", status)
		}
		tl.mustBe(t, `
			1s stuck told: shutdown
			6s unhealthy #1: worker/stuck has not stopped within 5s`)

		time.Sleep(time.Minute)
		mustBeIn(t, r.Singleton, highlander.Running)
	})
}

func TestTreeWhoseChildrenAreDoneIsDone(t *testing.T) {
	for failures, result := range []error{nil, errBoom} {
		synctest.Test(t, func(t *testing.T) {
			runs := 0
			once := highlander.Child{Restart: highlander.Temporary, Service: highlander.ServiceFunc(func(context.Context) error {
				runs++
				return result
			})}
			node := highlandertest.New().Node("a")
			s := highlander.Wrap(node, highlander.ChildSpec{ID: "import", Service: oneForOne(once)})
			served := make(chan error)
			go func() { served <- s.Serve(t.Context()) }()
			t.Cleanup(func() { <-served })

			mustBeIn(t, s, highlander.Done)
			if status := idStatus(t, node); runs != 1 || status.Failures != failures {
				t.Errorf("%d runs, and %+v", runs, status)
			}
		})
	}
}

// blockedHandler hangs in every line until unblock is closed.
type blockedHandler struct {
	timelineHandler
	unblock chan struct{}
}

func (h blockedHandler) WithAttrs([]slog.Attr) slog.Handler { return h }

func (h blockedHandler) Handle(ctx context.Context, r slog.Record) error {
	<-h.unblock
	return h.timelineHandler.Handle(ctx, r)
}

func TestRestartsInATreeAreLoggedAndDoNotWaitForTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		handler := blockedHandler{timelineHandler{tl, slog.LevelInfo}, make(chan struct{})}
		r := newAsyncRig(tl, highlander.ChildSpec{Service: oneForOne(named("reader", failsAfter(time.Second))), MaxRestarts: 1},
			unobserved, highlander.WithLogger(slog.New(handler)))
		r.start(t)
		r.cluster.grant(t)

		time.Sleep(time.Minute)
		close(handler.unblock)
		tl.mustBe(t, `
			2s release called
			1m0s worker/reader: supervised child failed, restarting it
			1m0s worker/reader: supervised child failed too often, stopping its supervisor`)
	})
}

func TestEveryFailureInATreeCountsOnceAndADeadSubtreeIsNoCrashLoop(t *testing.T) {
	fail, idle := highlander.ServiceFunc(failAtOnce), highlander.ServiceFunc(untilStopped)
	for name, test := range map[string]struct {
		tree         *highlander.Supervisor
		exits, shown int
	}{
		"temporary child":            {oneForOne(idle, temporary(fail)), 1, 0},
		"only a temporary child":     {oneForOne(oneForOne(temporary(fail))), 1, 1},
		"temporary subtree":          {oneForOne(idle, temporary(oneForOne(oneForOne(fail)))), 4, 0},
		"subtree behind a function":  {oneForOne(idle, temporary(highlander.ServiceFunc(oneForOne(fail).Serve))), 4, 0},
		"beside a child that failed": {oneForOne(failsAfter(0, 0, time.Hour), temporary(oneForOne(failsAfter(time.Second)))), 6, 2},
		"escalation":                 {oneForOne(oneForOne(failsAfter(0, 0, 0, 0, time.Hour))), 4, 4},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node := highlandertest.New().Node("a")
				s := highlander.Wrap(node, highlander.ChildSpec{ID: "worker", Service: test.tree})
				served := make(chan error)
				go func() { served <- oneForOne(s).Serve(t.Context()) }()
				t.Cleanup(func() { <-served })

				time.Sleep(10 * time.Second)
				if exits, shown := s.Failures().Exits, idStatus(t, node).Failures; exits != test.exits || shown != test.shown {
					t.Errorf("%d failures are counted and %d shown, want %d and %d", exits, shown, test.exits, test.shown)
				}
			})
		})
	}
}

func TestTreeWithAChildThatHoldsUpAMoveIsHung(t *testing.T) {
	const never = time.Minute
	behindFunction := func(tree *highlander.Supervisor) highlander.Service { return highlander.ServiceFunc(tree.Serve) }
	nested := func(tree *highlander.Supervisor) highlander.Service { return oneForOne(tree) }
	move := func(r *rig) { go func() { _ = r.Move(context.Background()) }() }
	for name, test := range map[string]struct {
		wrap        func(*highlander.Supervisor) highlander.Service
		stop        func(*rig)
		first, last time.Duration // how long the children take; each may take 5s
		hung        bool
	}{
		"move":                        {nested, move, 0, never, true},
		"move behind a function":      {behindFunction, move, never, 4 * time.Second, true},
		"shutdown":                    {nested, func(r *rig) { r.end() }, 0, never, false},
		"late, but within the sum":    {nested, move, 0, 9 * time.Second, false},
		"each child keeps to its own": {behindFunction, move, 4 * time.Second, 4 * time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tl := newTimeline()
				tree := oneForOne(stopsIn(tl, "first", test.first), stopsIn(tl, "last", test.last))
				r := newRig(tl, highlander.ChildSpec{Service: test.wrap(tree)}, highlander.WithExitOnOverrun())
				r.exits()
				r.start(t)
				r.cluster.grant(t)

				test.stop(r)
				time.Sleep(11 * time.Second)
				if hung, exited := r.Status().Hung, strings.Contains(tl.text(), "exit 1"); hung != test.hung || exited != test.hung {
					t.Errorf("hung: %v, want %v after\n%s", hung, test.hung, tl.text())
				}
				time.Sleep(never)
			})
		})
	}
}

func TestHandOverOfATreeLogsTheFailuresOfItsChild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		cluster := highlandertest.New()
		t.Cleanup(func() { // after the replicas have ended
			if !regexp.MustCompile(`handing the failing child over.* failures=4 `).Match(log.Bytes()) {
				t.Errorf("no hand-over after four failures in\n%s", &log)
			}
		})
		replica(t, cluster.Node("a"), oneForOne(failsAfter(3*time.Second)).Serve, textLogger(&log, slog.LevelWarn))
		replica(t, cluster.Node("b"), untilStopped)
		time.Sleep(time.Minute)
	})
}
