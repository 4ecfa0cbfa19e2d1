package highlander_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/highlandertest"
)

// These tests have a supervisor at the top of a program, with singletons and jobs as its children.

func TestJobsDrainTogetherBeforeEarlierChildrenStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		node := highlandertest.New().Node("a")
		job := func(id string) highlander.Service {
			return cron.Wrap(node, cron.Job{ID: id, Schedule: "* * * * *", Run: stopsIn(tl, id, 0).Serve})
		}
		app := oneForOne(stopsIn(tl, "pool", 0), job("1"), job("2"), oneForOne(job("3"), oneForOne(job("4"))), job("5"))

		if took, err := serveFor(t, app, 70*time.Second); err != nil || took != 70*time.Second+cron.DefaultDrain {
			t.Errorf("Serve returned %v after %v, want nil after one drain", err, took)
		}
		want := []string{"1m30s pool told: shutdown"}
		for id := range 5 {
			want = append(want, fmt.Sprintf("1m30s %d told: shutdown", id+1))
		}
		tl.mustHave(t, want...)
	})
}

func TestSingletonsTakeNoWorkWhileLaterChildrenStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		node := highlandertest.New().Node("a")
		job := cron.Wrap(node, cron.Job{ID: "job", Schedule: "* * * * *", Run: func(context.Context) error {
			tl.add("tick")
			return nil
		}})
		relay := highlander.Wrap(node, highlander.ChildSpec{ID: "relay", Service: stopsIn(tl, "relay", 0).Service})
		app := oneForOne(relay, oneForOne(stopsIn(tl, "pool", 0), oneForOne(job)), stopsIn(tl, "web", 4*time.Second))

		if _, err := serveFor(t, app, 58*time.Second); err != nil {
			t.Error(err)
		}
		tl.mustHave(t, "58s relay told: shutdown", "58s web told: shutdown", "1m2s pool told: shutdown")
	})
}

func TestClosedClusterEndsTheSupervisor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		node := highlandertest.New().Node("a")
		job := cron.Wrap(node, cron.Job{ID: "job", Schedule: "@daily", Run: untilStopped})
		time.AfterFunc(time.Second, func() { _ = node.Close() })

		_, err := serveFor(t, oneForOne(stopsIn(tl, "web", 0), oneForOne(job)), time.Hour)
		if !errors.Is(err, highlander.ErrClosed) || errors.Is(err, highlander.ErrTooManyRestarts) {
			t.Errorf("error is %v, want ErrClosed without a restart", err)
		}
		tl.mustBe(t, "1s web told: shutdown")
	})
}

func TestSingletonThatGivesUpBecomesAStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := highlandertest.New()
		broken := highlander.Wrap(cluster.Node("a"), highlander.ChildSpec{ID: "worker", Service: oneForOne(failsAfter(time.Second))}, highlander.WithBackoff(0))
		served := make(chan error)
		go func() { served <- oneForOne(broken).Serve(t.Context()) }()
		t.Cleanup(func() {
			if err := <-served; err != nil {
				t.Errorf("the program has ended with %v", err)
			}
		})
		synctest.Wait()

		sound := replica(t, cluster.Node("b"), untilStopped)
		time.Sleep(time.Minute)
		mustBeIn(t, sound, highlander.Running)
		mustBeIn(t, broken, highlander.Waiting)
	})
}

func TestSingletonWithoutBackoffThatKeepsGivingUpEndsTheSupervisor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := highlander.Wrap(highlandertest.New().Node("a"), highlander.ChildSpec{ID: "worker", Service: failsAfter(time.Second)}, highlander.WithBackoff(0))
		_, err := serveFor(t, oneForOne(broken), time.Hour)
		mustMatch(t, err, highlander.ErrTooManyRestarts, errBoom)
		mustSay(t, err, `highlander: too many restarts of child "worker": more than 3 within 5s; the last failure: boom`)
	})
}

func TestSingletonThatIsDoneIsNotRunAgain(t *testing.T) {
	for _, result := range []error{nil, errBoom} {
		runs := 0
		migrate := highlander.ServiceFunc(func(context.Context) error {
			runs++
			return result
		})
		spec := highlander.ChildSpec{ID: "migrate", Service: migrate, Restart: highlander.Temporary}
		err := oneForOne(highlander.Wrap(highlandertest.New().Node("a"), spec, highlander.WithReleaseWhenDone())).Serve(t.Context())
		if !errors.Is(err, result) || runs != 1 {
			t.Errorf("Serve returned %v after %d runs, want %v after one", err, runs, result)
		}
	}
}

func TestProgramOutlastsAShortFaultOfItsWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		worker := named("worker", func(ctx context.Context) error {
			if time.Since(tl.start) < 500*time.Millisecond {
				return errBoom
			}
			return stopsIn(tl, "worker", 0).Serve(ctx)
		})
		pipeline := highlander.Wrap(highlandertest.New().Node("a"), highlander.ChildSpec{ID: "pipeline", Service: oneForOne(worker)})

		if _, err := serveFor(t, oneForOne(oneForOne(pipeline), stopsIn(tl, "web", 0)), time.Minute); err != nil {
			t.Error(err)
		}
		tl.mustHave(t, "1m0s web told: shutdown", "1m0s worker told: shutdown")
	})
}

func TestSingletonBehindAFunctionHasNoBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := highlander.Wrap(highlandertest.New().Node("a"), highlander.ChildSpec{ID: "worker", Service: failsAfter(0)})
		_, err := serveFor(t, oneForOne(named("function", broken.Serve)), time.Hour)
		mustMatch(t, err, highlander.ErrTooManyRestarts)
	})
}

func TestSingletonsUseTheLoggerOfTheirSupervisor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var inherited, own bytes.Buffer
		node := highlandertest.New().Node("a")
		wrap := func(id string, service highlander.Service, opts ...highlander.Option) highlander.Service {
			return highlander.Wrap(node, highlander.ChildSpec{ID: id, Service: service}, opts...)
		}
		app := oneForOne(oneForOne(wrap("outer", oneForOne(wrap("inner", oneForOne())))), wrap("own", oneForOne(), textLogger(&own, slog.LevelInfo)))
		app.Logger = slog.New(slog.NewTextHandler(&inherited, nil))
		if _, err := serveFor(t, app, time.Second); err != nil {
			t.Fatal(err)
		}

		for id, log := range map[string]*bytes.Buffer{"outer": &inherited, "inner": &inherited, "own": &own} {
			if want := `"lease acquired" id=` + id; !strings.Contains(log.String(), want) {
				t.Errorf("%s is missing in\n%s", want, log)
			}
		}
	})
}
