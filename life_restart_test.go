package highlander_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/highlandertest"
)

var errBoom = errors.New("boom")

// OTP: permanent children are always restarted, transient ones if they failed,
// temporary ones never.
func TestRestartTypes(t *testing.T) {
	returns := func(err error) highlander.ServiceFunc {
		return func(context.Context) error { return err }
	}
	const restarted, done = "restarted", "done"
	for _, test := range []struct {
		name    string
		restart highlander.Restart
		child   highlander.ServiceFunc
		want    string
		failure string
	}{
		{"permanent, nil", highlander.Permanent, returns(nil), restarted, "the child returned without an error, but is to run all the time"},
		{"permanent, error", highlander.Permanent, returns(errBoom), restarted, "boom"},
		{"permanent, panic", highlander.Permanent, panics, restarted, "panic: boom"},
		{"transient, nil", highlander.Transient, returns(nil), done, ""},
		{"transient, error", highlander.Transient, returns(errBoom), restarted, "boom"},
		{"transient, panic", highlander.Transient, panics, restarted, "panic: boom"},
		{"temporary, nil", highlander.Temporary, returns(nil), done, ""},
		{"temporary, error", highlander.Temporary, returns(errBoom), done, "boom"},
		{"temporary, panic", highlander.Temporary, panics, done, "panic: boom"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tl := newTimeline()
				runs := 0
				first := func(ctx context.Context) error {
					if runs++; runs == 1 {
						return test.child(ctx)
					}
					<-ctx.Done()
					return nil
				}
				r := serve(t, tl, highlander.ChildSpec{Service: highlander.ServiceFunc(first), Restart: test.restart})
				r.cluster.grant(t)
				want := "0s waiting\n0s acquired #1\n0s started #1\n"
				switch {
				case test.want == restarted:
					want += "0s failed #1: " + test.failure + "\n0s started #1"
				case test.failure != "":
					want += "0s done #1: " + test.failure
				default:
					want += "0s done #1"
				}
				tl.mustBe(t, want)
			})
		})
	}
}

// OTP: with intensity n and period p, n restarts within p are allowed, and one
// more ends the supervisor. A failure costs nothing once it is older than p.
func TestRestartIntensity(t *testing.T) {
	seconds := func(n ...int) []int { return n }
	for _, test := range []struct {
		name        string
		maxRestarts int
		window      time.Duration
		failAt      []int // seconds
		gaveUp      bool  // at the last failure
	}{
		{"defaults: three restarts", 0, 0, seconds(0, 1, 2), false},
		{"defaults: the fourth in 5 s is one too many", 0, 0, seconds(0, 1, 2, 3), true},
		{"defaults: the fourth exactly 5 s after the first", 0, 0, seconds(0, 1, 2, 5), true},
		{"defaults: the fourth after more than 5 s", 0, 0, seconds(0, 1, 2, 6), false},
		{"defaults: the window slides", 0, 0, seconds(0, 2, 4, 6, 8, 10, 11), true},
		{"defaults: at a slow pace for ever", 0, 0, seconds(0, 2, 4, 6, 8, 10, 12, 14, 16, 18, 20), false},
		{"negative: none", -1, 0, seconds(0), true},
		{"negative, even if long ago", -7, time.Second, seconds(3600), true},
		{"one in a minute", 1, time.Minute, seconds(0, 61, 122, 182), true},
		{"one in a minute, in time", 1, time.Minute, seconds(0, 61, 122, 183), false},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fail := make(chan error)
				child := func(ctx context.Context) error {
					select {
					case err := <-fail:
						return err
					case <-ctx.Done():
						return nil
					}
				}
				tl := newTimeline()
				r := serve(t, tl, highlander.ChildSpec{
					Service:     highlander.ServiceFunc(child),
					MaxRestarts: test.maxRestarts,
					Window:      test.window,
				})
				r.cluster.grant(t)
				for i, at := range test.failAt {
					if i > 0 {
						r.mustServe(t)
					}
					time.Sleep(time.Duration(at)*time.Second - time.Since(tl.start))
					fail <- errBoom
				}
				if !test.gaveUp {
					r.mustServe(t)
					if got := r.Status().Restarts; got != len(test.failAt) {
						t.Errorf("%d restarts, want %d", got, len(test.failAt))
					}
					return
				}
				mustMatch(t, r.returned(t), highlander.ErrTooManyRestarts, errBoom)
			})
		})
	}
}

func TestGivingUpReleasesTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		child := func(context.Context) error { return errBoom }
		r := serve(t, tl, highlander.ChildSpec{Service: highlander.ServiceFunc(child), MaxRestarts: 1, Window: time.Minute})
		r.cluster.grant(t)
		err := r.returned(t)
		const line = `too many restarts of child "worker": more than 1 within 1m0s; the last failure: boom`
		if err == nil || err.Error() != "highlander: "+line {
			t.Errorf("error is %v", err)
		}
		tl.mustBe(t, `
			0s waiting
			0s acquired #1
			0s started #1
			0s failed #1: boom
			0s started #1
			0s failed #1: boom
			0s gave-up #1: `+line+`
			0s release called
			0s released #1`)
	})
}

func TestServeAgainStartsAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		child := func(context.Context) error { return errBoom }
		r := serve(t, newTimeline(), highlander.ChildSpec{Service: highlander.ServiceFunc(child), MaxRestarts: 2})
		for range 3 {
			r.cluster.grant(t)
			mustMatch(t, r.returned(t), highlander.ErrTooManyRestarts)
			if got := r.Status().Restarts; got != 2 {
				t.Errorf("%d restarts, want 2", got)
			}
			r.start(t)
		}
	})
}

// Go's timers stand still while the machine is suspended, so the cluster has not noticed yet.
func TestChildThatFailsAfterItsLeaseHasRunOutIsNotStartedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		fail := make(chan error)
		r := newRig(tl, highlander.ChildSpec{Service: highlander.ServiceFunc(func(context.Context) error { return <-fail })})
		r.cluster.onGrant = func(lease *fakeLease) { lease.renew(3 * time.Second) }
		r.start(t)
		r.cluster.grant(t)
		tl.suspend(time.Hour)
		fail <- errBoom
		tl.mustBe(t, `
			0s waiting
			0s acquired #1
			0s started #1
			0s -- the machine sleeps for 1h0m0s
			0s lost #1: lease lost
			0s stopping #1: lease lost
			0s stopped #1: boom
			0s release called
			0s waiting`)
	})
}

func TestServeTwiceAtOnceIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		r := serve(t, tl, highlander.ChildSpec{Service: untilTold(tl, 0)})
		want := `highlander: child "worker": Serve is already running on this Singleton; Wrap the child again for another one`
		if err := r.Serve(t.Context()); err == nil || err.Error() != want {
			t.Errorf("while waiting, a second Serve returned %v", err)
		}
		r.cluster.grant(t)
		if err := r.Serve(t.Context()); err == nil || err.Error() != want {
			t.Errorf("while running, a second Serve returned %v", err)
		}
		r.mustServe(t)
		if state := r.Status().State; state != highlander.Running {
			t.Errorf("state is %v after a refused Serve, want running", state)
		}
	})
}

func TestPanicCarriesValueAndStack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cause := errors.New("cause")
		child := func(context.Context) error { panic(cause) }
		r := serve(t, newTimeline(), highlander.ChildSpec{Service: highlander.ServiceFunc(child), MaxRestarts: -1})
		r.cluster.grant(t)
		err := r.returned(t)
		mustMatch(t, err, highlander.ErrTooManyRestarts, cause)
		var panicked *highlander.PanicError
		if !errors.As(err, &panicked) {
			t.Fatalf("no PanicError in %v", err)
		}
		if panicked.Value != cause || !strings.Contains(string(panicked.Stack), "TestPanicCarriesValueAndStack") {
			t.Errorf("value %v, stack\n%s", panicked.Value, panicked.Stack)
		}
	})
}

// Goroutines that a child leaves running are told to end when it returns.
func TestContextOfAChildEndsWithTheChild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leftOver := make(chan struct{})
		child := func(ctx context.Context) error {
			go func() {
				<-ctx.Done()
				close(leftOver)
			}()
			return nil
		}
		r := serve(t, newTimeline(), highlander.ChildSpec{Service: highlander.ServiceFunc(child), Restart: highlander.Temporary})
		r.cluster.grant(t)
		<-leftOver
		r.mustServe(t)
	})
}

// embedsNil has all methods of an error, and each of them panics.
type embedsNil struct{ *fs.PathError }

// nilFailures are the ways in which users' code can fail with a nil pointer for an error.
var nilFailures = func() map[string]highlander.ServiceFunc {
	var pointer *fs.PathError
	failures := map[string]highlander.ServiceFunc{}
	for name, err := range map[string]error{
		"bare":     pointer,
		"wrapped":  fmt.Errorf("open: %w", pointer),
		"joined":   errors.Join(errBoom, pointer),
		"embedded": embedsNil{},
		"ours":     (*highlander.PanicError)(nil),
	} {
		failures[name] = func(context.Context) error { return err }
		failures[name+" in a panic"] = func(context.Context) error { panic(err) }
	}
	return failures
}()

func TestNilPointerAsAnErrorIsAFailure(t *testing.T) {
	type option = highlander.Option
	wrap := func(c highlander.Cluster, child highlander.Service, opts ...option) highlander.Service {
		return highlander.Wrap(c, highlander.ChildSpec{ID: "x", Service: child}, opts...)
	}
	idle := highlander.ServiceFunc(untilStopped)
	for place, test := range map[string]struct {
		event highlander.EventKind
		wrap  func(c highlander.Cluster, fail highlander.ServiceFunc, opts ...option) highlander.Service
	}{
		"child": {highlander.EventGaveUp, func(c highlander.Cluster, fail highlander.ServiceFunc, opts ...option) highlander.Service {
			return wrap(c, fail, opts...)
		}},
		"supervised child": {highlander.EventRestarted, func(c highlander.Cluster, fail highlander.ServiceFunc, opts ...option) highlander.Service {
			return wrap(c, oneForOne(fail), opts...)
		}},
		"health check": {highlander.EventUnhealthy, func(c highlander.Cluster, fail highlander.ServiceFunc, opts ...option) highlander.Service {
			return wrap(c, idle, append(opts, highlander.WithHealthCheck(highlander.HealthCheck{Check: fail}))...)
		}},
		"eligibility check": {highlander.EventIneligible, func(c highlander.Cluster, fail highlander.ServiceFunc, opts ...option) highlander.Service {
			return wrap(c, idle, append(opts, highlander.WithEligibility(highlander.Eligibility{Check: fail}), highlander.WithMaxWait(0))...)
		}},
	} {
		for name, fail := range nilFailures {
			t.Run(place+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var log strings.Builder
					var text string
					s := test.wrap(highlandertest.New().Node("a"), fail,
						highlander.WithLogger(slog.New(slog.NewJSONHandler(&log, nil))),
						highlander.WithObserver(func(e highlander.Event) {
							if e.Kind == test.event && !errors.Is(e.Err, fs.ErrNotExist) {
								text = e.Err.Error()
							}
						}))

					_, err := serveFor(t, s, 2*time.Minute)
					if errors.Is(err, fs.ErrNotExist) || err.Error() == "" || text == "" || strings.Contains(log.String(), "!PANIC") {
						t.Errorf("Serve returned %v, the event has %q, and the log:\n%s", err, text, &log)
					}
				})
			})
		}
	}
}

func TestNilPointerAsTheErrorOfAJobIsAFailedRun(t *testing.T) {
	for name, fail := range nilFailures {
		synctest.Test(t, func(t *testing.T) {
			node := highlandertest.New().Node("a")
			_, _ = serveFor(t, cron.Wrap(node, cron.Job{ID: "x", Schedule: "@hourly", Run: fail}), 90*time.Minute)
			if status, err := cron.DecodeStatus(idStatus(t, node).Checkpoint); err != nil || status.Counts.Failed != 1 {
				t.Errorf("%s: %+v, %v; want one failed run", name, status.Counts, err)
			}
		})
	}
}
