package highlander_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
)

// stuck is a child that ignores its context and runs until the test frees it.
func stuck(tl *timeline) (child highlander.ServiceFunc, free func()) {
	freed := make(chan struct{})
	return func(context.Context) error {
		<-freed
		tl.add("child returns")
		return nil
	}, func() { close(freed) }
}

// exits notes the exit of the process on the timeline instead of exiting.
func (r *rig) exits() { r.SetExit(func(code int) { r.tl.add("exit %d", code) }) }

// Go's timers stand still while the machine is suspended. If the lease ended
// meanwhile, the machine has to notice when it wakes, in every state.
func TestMachineThatSleepsPastTheEndOfItsLeaseExitsWhenItWakes(t *testing.T) {
	for name, test := range map[string]struct {
		before func(*rig, *fakeLease)
		want   string
	}{
		"stopping after a loss": {
			before: func(r *rig, lease *fakeLease) { lease.lose(highlander.ErrLeaseLost, 10*time.Second) },
			want: `
				0s lost #1: lease lost
				0s stopping #1: lease lost
				1.05s -- the machine sleeps for 1h0m0s
				1.1s overrun #1: lease lost
				1.1s exit 1`,
		},
		"stopping because of ctx, and the lease is lost meanwhile": {
			before: func(r *rig, lease *fakeLease) {
				r.end()
				synctest.Wait()
				lease.lose(highlander.ErrLeaseLost, 10*time.Second)
			},
			want: `
				0s stopping #1: shutdown
				0s lost #1: lease lost
				1.05s -- the machine sleeps for 1h0m0s
				1.1s overrun #1: lease lost
				1.1s exit 1`,
		},
		"running, and the cluster has not noticed yet": {
			before: func(r *rig, lease *fakeLease) { lease.renew(10 * time.Second) },
			want: `
				1.05s -- the machine sleeps for 1h0m0s
				1.1s lost #1: lease lost
				1.1s stopping #1: lease lost
				1.1s overrun #1: lease lost
				1.1s exit 1`,
		},
		"stopping because of ctx, and the cluster has not noticed yet": {
			before: func(r *rig, lease *fakeLease) {
				lease.renew(10 * time.Second)
				r.end()
			},
			want: `
				0s stopping #1: shutdown
				1.05s -- the machine sleeps for 1h0m0s
				1.1s lost #1: lease lost
				1.1s overrun #1: lease lost
				1.1s exit 1`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tl := newTimeline()
				child, free := stuck(tl)
				r := newRig(tl, highlander.ChildSpec{Service: child}, highlander.WithExitOnOverrun())
				r.exits()
				r.cluster.onGrant = func(lease *fakeLease) { lease.renew(3 * time.Hour) }
				r.start(t)
				lease := r.cluster.grant(t)
				test.before(r, lease)
				time.Sleep(1050 * time.Millisecond)
				tl.suspend(time.Hour)
				time.Sleep(time.Second)
				tl.mustBe(t, "0s waiting\n0s acquired #1\n0s started #1\n"+test.want)
				free()
			})
		})
	}
}

// If the machine wakes before the lease ends, the child has the rest of its
// time to stop.
func TestMachineThatWakesInTimeGoesOnStopping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		child, free := stuck(tl)
		r := newRig(tl, highlander.ChildSpec{Service: child}, highlander.WithExitOnOverrun())
		r.exits()
		r.start(t)
		r.cluster.grant(t).lose(highlander.ErrLeaseLost, 10*time.Second)
		time.Sleep(time.Second)
		tl.suspend(5 * time.Second)
		time.Sleep(time.Minute)
		tl.mustBe(t, `
			0s waiting
			0s acquired #1
			0s started #1
			0s lost #1: lease lost
			0s stopping #1: lease lost
			1s -- the machine sleeps for 5s
			4.8s overrun #1: lease lost
			4.8s exit 1`)
		free()
	})
}

func TestProcessExitsInTimeThoughTheClusterIsLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		child, free := stuck(tl)
		r := newRig(tl, highlander.ChildSpec{Service: child}, highlander.WithExitOnOverrun())
		r.exits()
		r.cluster.onGrant = func(lease *fakeLease) { lease.renew(3210 * time.Millisecond) }
		r.start(t)
		r.cluster.grant(t)
		time.Sleep(time.Minute)
		tl.mustBe(t, `
			0s waiting
			0s acquired #1
			0s started #1
			3.01s lost #1: lease lost
			3.01s stopping #1: lease lost
			3.01s overrun #1: lease lost
			3.01s exit 1`)
		free()
	})
}

// While the lease is renewed, a child that is slow to stop is reported, but the
// process does not exit.
func TestProcessGoesOnWhileTheLeaseIsRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		child, free := stuck(tl)
		r := newRig(tl, highlander.ChildSpec{Service: child}, highlander.WithExitOnOverrun())
		r.exits()
		r.cluster.onGrant = func(lease *fakeLease) { lease.renew(3 * time.Second) }
		r.start(t)
		lease := r.cluster.grant(t)
		renewing := func(times int) {
			for range times {
				time.Sleep(time.Second)
				lease.renew(3 * time.Second)
			}
		}
		renewing(10)
		r.end()
		renewing(10)
		time.Sleep(time.Second) // this one is not acknowledged, nor are those after it
		lease.lose(highlander.ErrLeaseLost, 2*time.Second)
		time.Sleep(time.Minute)
		tl.mustBe(t, `
			0s waiting
			0s acquired #1
			0s started #1
			10s stopping #1: shutdown
			15s overrun #1: shutdown
			21s lost #1: lease lost
			22.8s overrun #1: lease lost
			22.8s exit 1`)
		free()
	})
}

// A log handler may panic, end its goroutine, or hang, in every state in which the
// child has to stop. Only one that hangs delays the exit, for exitGrace.
func TestNothingKeepsTheProcessFromExiting(t *testing.T) {
	over := make(chan struct{})
	for how, test := range map[string]struct {
		does func()
		want string
	}{
		"panics":             {func() { panic("log") }, "3.8s exit 1"},
		"ends the goroutine": {runtime.Goexit, "3.8s exit 1"},
		"hangs":              {func() { <-over }, "3.9s exit 1"},
	} {
		for _, line := range []string{
			"lease lost",
			"telling the child to stop",
			"child is still running when its lease ends; the process ends unless the child returns at once",
		} {
			for _, shutdown := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s at %s, shutdown %v", how, line, shutdown), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						over = make(chan struct{})
						tl := newTimeline()
						child, free := stuck(tl)
						r := newAsyncRig(tl, highlander.ChildSpec{Service: child}, highlander.WithExitOnOverrun(), highlander.WithObserver(nil),
							highlander.WithLogger(slog.New(strangeHandler{slog.DiscardHandler, line, test.does})))
						r.exits()
						ctx, end := context.WithCancel(t.Context())
						defer end()
						go func() { _ = r.Serve(ctx) }()
						lease := r.cluster.grant(t)
						if shutdown {
							end()
						}
						time.Sleep(time.Second)
						lease.lose(highlander.ErrLeaseLost, 3*time.Second)
						time.Sleep(time.Minute)
						tl.mustBe(t, test.want)
						close(over)
						free()
					})
				})
			}
		}
	}
}

// Some clusters know only at the loss when others may start, and that may be soon.
func TestProcessExitsInTimeIfExpiresIsKnownOnlyAtTheLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		child, free := stuck(tl)
		over := make(chan struct{})
		r := newAsyncRig(tl, highlander.ChildSpec{Service: child}, highlander.WithExitOnOverrun(), highlander.WithObserver(nil),
			highlander.WithLogger(slog.New(strangeHandler{slog.DiscardHandler, "lease lost", func() { <-over }})))
		r.exits()
		r.start(t)
		lease := r.cluster.grant(t)
		time.Sleep(1010 * time.Millisecond)
		lease.lose(highlander.ErrLeaseLost, 250*time.Millisecond)
		time.Sleep(time.Minute)
		tl.mustBe(t, "1.16s exit 1") // 50 ms later it is overdue, and the log may hang for 100 ms
		close(over)
		free()
	})
}

// strangeHandler does something strange at one line of the log.
type strangeHandler struct {
	slog.Handler
	line string
	does func()
}

func (strangeHandler) Enabled(context.Context, slog.Level) bool { return true }
func (h strangeHandler) WithAttrs([]slog.Attr) slog.Handler     { return h }

func (h strangeHandler) Handle(_ context.Context, r slog.Record) error {
	if r.Message == h.line {
		h.does()
	}
	return nil
}

// overrunEnv makes the test binary a process whose child does not stop. Its
// value says what ends: the lease or the context of Serve.
const overrunEnv = "HIGHLANDER_TEST_OVERRUN"

func runStuckChild() {
	cluster := highlandertest.New()
	ctx, cancel := context.WithCancel(context.Background())
	child := func(ctx context.Context) error {
		if os.Getenv(overrunEnv) == "lease" {
			cluster.Expire("stuck")
		} else {
			cancel()
		}
		<-ctx.Done()
		select {} // it does not stop
	}
	overrun := func(e highlander.Event) {
		if e.Kind == highlander.EventOverrun && e.Err == highlander.ErrShutdown {
			fmt.Println("still there after the overrun")
			os.Exit(3)
		}
	}
	err := highlander.Wrap(cluster.Node("a"), highlander.ChildSpec{
		ID:       "stuck",
		Service:  highlander.ServiceFunc(child),
		Shutdown: 2 * time.Second, // by then it has logged what happens
	}, highlander.WithExitOnOverrun(), highlander.WithObserver(overrun)).Serve(ctx)
	fmt.Println("Serve returned", err)
	os.Exit(4)
}

// This runs the test binary as a process that really exits. It must exit for a
// lost lease and only for that. On a machine that is too busy to log within
// exitGrace, the last lines of the log are missing.
func TestExitOnOverrunEndsTheProcess(t *testing.T) {
	for ends, want := range map[string]struct {
		code   int
		output string
	}{
		"lease":   {1, "telling the child to stop"},
		"context": {3, "still there after the overrun"},
	} {
		t.Run(ends, func(t *testing.T) {
			t.Parallel()
			self, err := os.Executable()
			if err != nil {
				t.Fatal(err)
			}
			cmd := exec.CommandContext(t.Context(), self)
			cmd.Env = append(os.Environ(), overrunEnv+"="+ends)
			output, err := cmd.CombinedOutput()
			var exit *exec.ExitError
			if !errors.As(err, &exit) || exit.ExitCode() != want.code {
				t.Errorf("process ended with %v, want exit code %d", err, want.code)
			}
			if !strings.Contains(string(output), want.output) {
				t.Errorf("output is\n%s\nwant %q in it", output, want.output)
			}
		})
	}
}

// Thousands of singletons may stop at once, and must leave the CPU to the renewals of their leases.
func TestChildThatStopsWithItsLeaseIsNotPolled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		child, free := stuck(tl)
		r := newRig(tl, highlander.ChildSpec{Service: child, Shutdown: time.Minute})
		var looks atomic.Int64
		r.cluster.onLook = func() { looks.Add(1) }
		r.cluster.onGrant = func(lease *fakeLease) { lease.renew(time.Hour) }
		r.start(t)
		r.cluster.grant(t)
		r.end()
		synctest.Wait()
		looks.Store(0)
		if time.Sleep(30 * time.Second); looks.Load() > 0 {
			t.Errorf("the lease was read %d times", looks.Load())
		}
		free()
	})
}
