package highlander_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/highlandertest"
	"highlander/internal/hooks"
)

// stopsIn is a child that notes when and why it is told to stop, and returns cleanup later.
func stopsIn(tl *timeline, name string, cleanup time.Duration) highlander.Child {
	return named(name, func(ctx context.Context) error {
		<-ctx.Done()
		tl.add("%s told: %v", name, context.Cause(ctx))
		time.Sleep(cleanup)
		return nil
	})
}

func named(name string, serve highlander.ServiceFunc) highlander.Child {
	return highlander.Child{Name: name, Service: serve}
}

func oneForOne(children ...highlander.Service) *highlander.Supervisor {
	return highlander.Supervise(highlander.OneForOne, children...)
}

// serveFor serves s until it returns, and ends its context after d. It returns how long that took.
func serveFor(t *testing.T, s highlander.Service, d time.Duration) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	start := time.Now()
	err := s.Serve(ctx)
	return time.Since(start), err
}

// mustHave compares the timeline with want, in which the lines of one moment may be in any order.
func (tl *timeline) mustHave(t *testing.T, want ...string) {
	t.Helper()
	synctest.Wait()
	if got := strings.Split(tl.text(), "\n"); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		t.Errorf("this happened:\n%s\n\nwanted:\n%s", tl.text(), strings.Join(want, "\n"))
	}
}

func mustSay(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || err.Error() != want {
		t.Errorf("error is\n%v\nwant\n%s", err, want)
	}
}

// logTo returns a logger that puts the message and the attribute "child" of each line on tl.
func logTo(tl *timeline, level slog.Level) *slog.Logger {
	return slog.New(timelineHandler{tl, level})
}

type timelineHandler struct {
	tl    *timeline
	level slog.Level
}

func (h timelineHandler) Enabled(_ context.Context, level slog.Level) bool { return level >= h.level }
func (h timelineHandler) WithAttrs([]slog.Attr) slog.Handler               { return h }
func (h timelineHandler) WithGroup(string) slog.Handler                    { return h }

func (h timelineHandler) Handle(_ context.Context, r slog.Record) error {
	for attr := range r.Attrs {
		if attr.Key == "child" {
			h.tl.add("%s: %s", attr.Value, r.Message)
		}
	}
	return nil
}

func TestSupervisorStartsInOrderAndStopsInReverse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		inner := oneForOne(stopsIn(tl, "b", time.Second), stopsIn(tl, "c", 2*time.Second))
		tree := oneForOne(stopsIn(tl, "a", time.Second), highlander.Child{Name: "inner", Service: inner}, stopsIn(tl, "d", time.Second))
		tree.Logger = logTo(tl, slog.LevelDebug)

		if took, err := serveFor(t, tree, time.Minute); err != nil || took != time.Minute+5*time.Second {
			t.Errorf("Serve returned %v after %v", err, took)
		}
		tl.mustBe(t, `
			0s a: starting a supervised child
			0s inner: starting a supervised child
			0s inner/b: starting a supervised child
			0s inner/c: starting a supervised child
			0s d: starting a supervised child
			1m0s d told: shutdown
			1m1s c told: shutdown
			1m3s b told: shutdown
			1m4s a told: shutdown`)
	})
}

func TestChildThatOverrunsDelaysTheNextOnlyByItsShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		slow := stopsIn(tl, "slow", time.Hour)
		slow.Shutdown = 2 * time.Second
		patient := stopsIn(tl, "patient", time.Minute)
		patient.Shutdown = math.MaxInt64
		tree := oneForOne(stopsIn(tl, "first", 0), oneForOne(patient, patient), slow)
		tree.Logger = logTo(tl, slog.LevelInfo)

		if took, err := serveFor(t, tree, time.Second); err != nil || took != time.Hour+time.Second {
			t.Errorf("Serve returned %v after %v, want nil when the last child has returned", err, took)
		}
		tl.mustHave(t,
			"1s slow told: shutdown",
			"3s slow: supervised child is still running after its time to stop",
			"3s patient told: shutdown",
			"1m3s patient told: shutdown",
			"2m3s first told: shutdown")
	})
}

func TestEscalationDoesNotMultiplyByLevel(t *testing.T) {
	for after, limit := range map[time.Duration]string{0: "more than 3 within 5s", 20 * time.Second: "more than 3 failures in a row"} {
		synctest.Test(t, func(t *testing.T) {
			// One level is behind a function, as when a child builds its own tree.
			inner := oneForOne(named("reader", failsAfter(after)))
			tree := oneForOne(highlander.Child{Name: "outer", Service: oneForOne(named("inner", inner.Serve))})
			for range 2 { // it starts anew
				took, err := serveFor(t, tree, time.Hour)
				mustMatch(t, err, highlander.ErrTooManyRestarts, errBoom)
				mustSay(t, err, `highlander: too many restarts of child "outer/inner/reader": `+limit+"; the last failure: boom")
				if took != 4*after {
					t.Errorf("it escalated after %v, want four failures of %v", took, after)
				}
			}
		})
	}
}

func TestHealthyMinuteResetsTheFailuresOfASupervisedChild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const short = 10 * time.Second
		tree := oneForOne(failsAfter(short, short, short, time.Minute, short))
		if took, err := serveFor(t, tree, time.Hour); err == nil || took != time.Minute+6*short {
			t.Errorf("Serve returned %v after %v", err, took)
		}
	})
}

func TestEveryKindOfFailureOfASupervisedChildCounts(t *testing.T) {
	for want, child := range map[string]highlander.ServiceFunc{
		"panic: oops":              func(context.Context) error { panic("oops") },
		"runtime.Goexit":           func(context.Context) error { runtime.Goexit(); return nil },
		"without an error":         func(context.Context) error { return nil },
		"highlander: shutdown":     func(context.Context) error { return highlander.ErrShutdown },
		"a nil *highlander.PanicE": func(context.Context) error { return (*highlander.PanicError)(nil) },
	} {
		err := oneForOne(child).Serve(t.Context())
		if !errors.Is(err, highlander.ErrTooManyRestarts) || errors.Is(err, highlander.ErrShutdown) || !strings.Contains(err.Error(), want) {
			t.Errorf("error is %v, want ErrTooManyRestarts with %q", err, want)
		}
	}
}

func TestSupervisorWhoseChildrenAreDone(t *testing.T) {
	runs := 0
	once := highlander.Child{Name: "once", Restart: highlander.Transient, Service: highlander.ServiceFunc(func(context.Context) error {
		runs++
		return nil
	})}
	if err := oneForOne(oneForOne(once), highlander.Supervise(highlander.OneForAll)).Serve(t.Context()); err != nil || runs != 1 {
		t.Errorf("Serve returned %v after %d runs, want nil after one", err, runs)
	}

	failing := highlander.Child{Name: "import", Restart: highlander.Temporary, Service: failsAfter(0)}
	err := oneForOne(once, oneForOne(failing)).Serve(t.Context())
	mustMatch(t, err, errBoom)
	mustSay(t, err, "supervisor/import: boom")
}

type stringerService struct{ highlander.ServiceFunc }

func (stringerService) String() string { return "by its own name" }

type plainService struct{ highlander.ServiceFunc }

func failAtOnce(context.Context) error { return errBoom }

func TestSupervisedChildIsNamedAfterItsService(t *testing.T) {
	for name, children := range map[string][]highlander.Service{
		"highlander_test.failAtOnce":   {highlander.ServiceFunc(failAtOnce)},
		"highlander_test.plainService": {&plainService{failAtOnce}},
		"by its own name":              {stringerService{failAtOnce}},
		"by its own name#2":            {stringerService{untilStopped}, stringerService{failAtOnce}},
		"supervisor/pointer":           {oneForOne(&highlander.Child{Name: "pointer", Service: plainService{failAtOnce}})},
	} {
		if err := oneForOne(children...).Serve(t.Context()); !strings.Contains(fmt.Sprint(err), fmt.Sprintf("child %q", name)) {
			t.Errorf("error is %v, want the name %q", err, name)
		}
	}
}

func TestInvalidTreeStartsNothing(t *testing.T) {
	node := highlandertest.New().Node("a")
	sound := named("sound", func(context.Context) error {
		t.Error("a child was started")
		return nil
	})
	wrap := func(id string, service highlander.Service) highlander.Service {
		return highlander.Wrap(node, highlander.ChildSpec{ID: id, Service: service})
	}
	negativeWindow := oneForOne()
	negativeWindow.Window = -1
	for _, test := range []struct {
		want  string
		child highlander.Service
	}{
		{`child "nil": Child.Service is nil`, nil},
		{`child "nil": Child.Service is nil`, (*highlander.Singleton)(nil)},
		{`child "nil": Child.Service is nil`, (*highlander.Child)(nil)},
		{`child "supervisor/x": Child.Service is nil`, oneForOne(named("x", nil))},
		{`Child.Restart is Restart(7)`, highlander.Child{Service: sound, Restart: 7}},
		{`Child.Shutdown is -1ns`, highlander.Child{Service: sound, Shutdown: -1}},
		{`Child.Backoff is -1ns`, highlander.Child{Service: sound.Service, Backoff: -1}},
		{`child "w": Child.Backoff is 1s; a singleton`, highlander.Child{Service: wrap("w", sound.Service), Backoff: time.Second}},
		{`Child.Service is a Child; its settings would be ignored`, highlander.Child{Service: sound}},
		{`ChildSpec.Service is a Child`, highlander.Wrap(node, highlander.ChildSpec{ID: "w", Service: &sound})},
		{`in one supervisor have the id "w"`, oneForOne(wrap("w", sound.Service), oneForOne(wrap("w", sound.Service)))},
		{`in one supervisor have the id "w"`, wrap("w", oneForOne(cron.Wrap(node, cron.Job{ID: "w", Schedule: "@daily", Run: sound.Serve})))},
		{`the Strategy is 3`, highlander.Supervise(3)},
		{`Supervisor.Window is -1ns`, negativeWindow},
		{`ChildSpec.ID`, highlander.Wrap(node, highlander.ChildSpec{Service: sound})},
		{`child "w/nil": Child.Service is nil`, highlander.Wrap(node, highlander.ChildSpec{ID: "w", Service: oneForOne(nil)})},
		{`cron: job "j": Job.Run is nil`, cron.Wrap(node, cron.Job{ID: "j", Schedule: "@daily"})},
	} {
		if err := oneForOne(sound, test.child).Serve(t.Context()); !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("error is %v, want %q", err, test.want)
		}
	}

	err := highlander.Run(t.Context(), node, "w", oneForOne(nil).Serve)
	mustSay(t, err, `highlander: child "w/nil": Child.Service is nil; a child needs one`)
	err = highlander.Run(t.Context(), node, "w", highlander.Child{Service: sound, Restart: highlander.Transient}.Serve)
	mustSay(t, err, "highlander: Child.Restart or Child.Shutdown is set, and would be ignored here; pass the Child directly to Supervise")
	err = highlander.Run(t.Context(), node, "w", highlander.Child{Service: sound, Backoff: time.Second}.Serve)
	mustSay(t, err, "highlander: Child.Backoff is set, and would be ignored here; pass the Child directly to Supervise")
}

func TestServicesBelowListsEveryServiceBelow(t *testing.T) {
	node := highlandertest.New().Node("a")
	leaf := &plainService{untilStopped}
	tree := oneForOne(leaf)
	singleton := highlander.Wrap(node, highlander.ChildSpec{ID: "w", Service: tree})
	job := cron.Wrap(node, cron.Job{ID: "j", Schedule: "@daily", Run: untilStopped})
	jobs := oneForOne(highlander.Child{Service: job})
	app := oneForOne(nil, singleton, jobs)

	want := []hooks.Service{singleton, tree, leaf, jobs, job, job.Singleton()}
	if got := slices.Collect(hooks.ServicesBelow(app)); len(got) < len(want) || !slices.Equal(got[:len(want)], want) {
		t.Errorf("it has %v, want %v", got, want)
	}
	for service := range hooks.ServicesBelow(app) { // the runtime panics if it goes on after the break
		if service == hooks.Service(leaf) {
			break
		}
	}
}

func TestErrorSaysWhenSiblingsHaveUsedUpTheRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := serveFor(t, oneForOne(failsAfter(0, 0, 0, time.Hour), named("last", failsAfter(time.Second))), time.Hour)
		mustSay(t, err, `highlander: too many restarts of child "last" and its siblings: more than 3 within 5s; the last failure: boom`)
	})
}

func temporary(service highlander.Service) highlander.Child {
	return highlander.Child{Service: service, Restart: highlander.Temporary}
}

// A function that passes on an error is restarted three times, unless the error is the escalation
// of the tree that it has served.
func TestErrorThatPassesThroughAFunctionIsAnOrdinaryFailure(t *testing.T) {
	broken := oneForOne(highlander.ServiceFunc(failAtOnce))
	done := oneForOne(temporary(highlander.ServiceFunc(failAtOnce)))
	node := func() highlander.Cluster { return highlandertest.New().Node("a") }
	run := func(tree *highlander.Supervisor) highlander.ServiceFunc {
		return func(ctx context.Context) error { return highlander.Run(ctx, node(), "inner", tree.Serve) }
	}
	parents := map[string]func(highlander.Service) highlander.Service{
		"supervisor": func(s highlander.Service) highlander.Service { return oneForOne(s) },
		"singleton": func(s highlander.Service) highlander.Service {
			return highlander.Wrap(node(), highlander.ChildSpec{ID: "outer", Service: s})
		},
	}

	for name, test := range map[string]struct {
		serve highlander.ServiceFunc
		calls int
	}{
		"a tree that escalates":      {broken.Serve, 1},
		"a tree that is done":        {done.Serve, 4},
		"a dead temporary subtree":   {oneForOne(temporary(broken)).Serve, 4},
		"Run of a tree that fails":   {run(broken), 4},
		"Run of a tree that is done": {run(done), 4},
		"a singleton that gives up": {func(ctx context.Context) error {
			return highlander.Wrap(node(), highlander.ChildSpec{ID: "inner", Service: oneForOne(broken)}).Serve(ctx)
		}, 4},
		"a tree whose singleton has failed": {func(ctx context.Context) error {
			return oneForOne(highlander.Wrap(node(), highlander.ChildSpec{ID: "inner", Service: done}, highlander.WithReleaseWhenDone())).Serve(ctx)
		}, 4},
	} {
		for parentName, parent := range parents {
			t.Run(name+" under a "+parentName, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					calls := 0
					_, err := serveFor(t, parent(highlander.ServiceFunc(func(ctx context.Context) error {
						calls++
						return fmt.Errorf("round: %w", test.serve(ctx))
					})), time.Hour)

					if mustMatch(t, err, highlander.ErrTooManyRestarts, errBoom); calls != test.calls {
						t.Errorf("the function was called %d times, want %d", calls, test.calls)
					}
				})
			})
		}
	}
}

func TestSingletonThatIsDoneHasNotGivenUpWhateverItsError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		spec := highlander.ChildSpec{ID: "migrate", Service: oneForOne(failsAfter(0)), Restart: highlander.Temporary}
		migrate := highlander.Wrap(highlandertest.New().Node("a"), spec, highlander.WithReleaseWhenDone())
		_, err := serveFor(t, oneForOne(migrate), time.Hour)
		if mustMatch(t, err, errBoom); migrate.Status().Acquired != 1 {
			t.Errorf("it ran %d times, want once", migrate.Status().Acquired)
		}
	})
}
