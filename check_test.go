package highlander_test

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
)

func fails(context.Context) error { return errBoom }

// results is a check that fails at each "x" of script, passes at each ".", and passes from then on.
func results(script string) func(context.Context) error {
	var calls atomic.Int32
	return func(context.Context) error {
		if i := int(calls.Add(1)) - 1; i < len(script) && script[i] == 'x' {
			return errBoom
		}
		return nil
	}
}

// failsAtOnce makes the child unhealthy after a second.
var failsAtOnce = highlander.WithHealthCheck(highlander.HealthCheck{Check: fails, Interval: time.Second, Retries: 1})

func TestUnhealthyChildIsStoppedThenHandedOver(t *testing.T) {
	for _, restart := range []highlander.Restart{highlander.Permanent, highlander.Transient, highlander.Temporary} {
		t.Run(restart.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tl := newTimeline()
				child := highlander.ServiceFunc(func(ctx context.Context) error {
					_ = untilTold(tl, time.Second)(ctx)
					if cause := context.Cause(ctx); cause != highlander.ErrUnhealthy || !errors.Is(cause, highlander.ErrShutdown) {
						t.Errorf("cause is %v", cause)
					}
					return nil
				})
				r := newRig(tl, highlander.ChildSpec{Service: child, Restart: restart}, highlander.WithHealthCheck(highlander.HealthCheck{Check: fails}))
				r.cluster.lookup = someoneWaits
				r.start(t)
				time.Sleep(time.Hour) // a standby is not checked
				r.cluster.grant(t)
				time.Sleep(time.Hour)
				tl.mustBe(t, `
					0s waiting
					1h0m0s acquired #1
					1h0m0s started #1
					1h0m30s check-failed #1: boom
					1h1m0s check-failed #1: boom
					1h1m30s check-failed #1: boom
					1h1m30s unhealthy #1: boom
					1h1m30s stopping #1: the child is unhealthy
					1h1m31s child returns
					1h1m31s stopped #1
					1h1m31s hand-over #1: boom
					1h1m31s release called
					1h1m31s released #1
					1h1m31s waiting`)
				if got, want := r.Failures(), (highlander.Failures{Checks: 3, Unhealthy: 1}); got != want {
					t.Errorf("failures are %+v, want %+v", got, want)
				}
			})
		})
	}
}

func TestWhenAChildBecomesUnhealthy(t *testing.T) {
	const s, never = time.Second, time.Duration(0)
	var hungOnce atomic.Bool
	hangs := func(context.Context) error {
		time.Sleep(time.Minute)
		return nil
	}
	for name, test := range map[string]struct {
		check       func(context.Context) error
		startPeriod time.Duration
		want        time.Duration
	}{
		"three failures in a row":        {results("xxx"), 0, 3 * s},
		"a pass resets the count":        {results("xx.xx.xxx"), 0, 9 * s},
		"the start period is ignored":    {results("xxxxxxx"), 5 * s, 7 * s},
		"a pass ends the start period":   {results("x.xxx"), time.Minute, 5 * s},
		"the check panics":               {panics, 0, 3 * s},
		"the check ends its goroutine":   {func(context.Context) error { runtime.Goexit(); return nil }, 0, 3 * s},
		"the check ignores its time-out": {hangs, 0, 9 * s},
		"the check returns nil too late": {untilStopped, 0, 9 * s},
		"one check hangs, the next passes": {func(ctx context.Context) error {
			if hungOnce.Swap(true) {
				return nil
			}
			return hangs(ctx)
		}, 0, never},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start, got := time.Now(), never
				r := newRig(newTimeline(), highlander.ChildSpec{Service: highlander.ServiceFunc(untilStopped)},
					highlander.WithHealthCheck(highlander.HealthCheck{Check: test.check, Interval: s, Timeout: 2 * s, StartPeriod: test.startPeriod}),
					highlander.WithObserver(func(e highlander.Event) {
						if e.Kind == highlander.EventUnhealthy {
							got = e.Time.Sub(start)
						}
					}))
				r.cluster.lookup = someoneWaits
				r.start(t)
				r.cluster.grant(t)
				time.Sleep(5 * time.Minute)
				r.end()
				mustMatch(t, r.returned(t), highlander.ErrShutdown)
				if got != test.want {
					t.Errorf("unhealthy after %v, want %v", got, test.want)
				}
			})
		})
	}
}

func TestUnhealthyChildIsRestartedHereIfNobodyWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := replica(t, highlandertest.New().Node("a"), untilStopped, failsAtOnce)
		time.Sleep(20*time.Second + time.Millisecond) // more than MaxRestarts within Window
		if st := s.Status(); st.State != highlander.Running || st.Acquired != 1 || st.Restarts != 20 {
			t.Errorf("status is %+v, want 20 restarts under one lease", st)
		}
	})
}

func TestChildThatStaysUnhealthyBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := replica(t, highlandertest.New().Node("a"), untilStopped, failsAtOnce, highlander.WithBackoff(time.Minute))
		time.Sleep(4 * time.Second)
		mustBeIn(t, s, highlander.BackingOff)
	})
}

func TestRunRunsAnUnhealthyJobAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runs := 0
		err := highlander.Run(t.Context(), highlandertest.New().Node("a"), "job", func(ctx context.Context) error {
			if runs++; runs == 1 {
				<-ctx.Done()
			}
			return nil
		}, failsAtOnce)
		if err != nil || runs != 2 {
			t.Errorf("Run returned %v after %d runs, want nil after 2", err, runs)
		}
	})
}

func TestUnhealthyChildThatDoesNotReturn(t *testing.T) {
	for name, test := range map[string]struct {
		opts     []highlander.Option
		moveAt   time.Duration // zero: no move
		hungFrom time.Duration
		exits    bool
	}{
		"keeps the lease":       {hungFrom: 6 * time.Second},
		"ends the process":      {opts: []highlander.Option{highlander.WithExitOnOverrun()}, hungFrom: 6 * time.Second, exits: true},
		"is found after a move": {opts: []highlander.Option{highlander.WithExitOnOverrun()}, moveAt: time.Second / 2, hungFrom: 6500 * time.Millisecond, exits: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tl := newTimeline()
				r := newRig(tl, highlander.ChildSpec{Service: untilTold(tl, time.Minute)}, append(test.opts, failsAtOnce)...)
				r.cluster.lookup = someoneWaits
				var exited atomic.Bool
				r.SetExit(func(code int) { exited.Store(code == 1) })
				r.start(t)
				lease := r.cluster.grant(t)
				if test.moveAt > 0 {
					time.AfterFunc(test.moveAt, r.cluster.acquired[0].OnMove)
				}

				time.Sleep(test.hungFrom - time.Millisecond)
				if r.Status().Hung || exited.Load() {
					t.Errorf("hung before its time to stop is up:\n%s", tl.text())
				}
				time.Sleep(2 * time.Millisecond)
				if !r.Status().Hung || exited.Load() != test.exits || lease.Err() != nil {
					t.Errorf("hung: %v, exited: %v, lease: %v\n%s", r.Status().Hung, exited.Load(), lease.Err(), tl.text())
				}
				time.Sleep(time.Minute)
				if st := r.Status(); st.Hung || st.State != highlander.Waiting {
					t.Errorf("after the child has returned, status is %+v", st)
				}
			})
		})
	}
}

// A child that drains closes its port first. That must not cut its time short.
func TestChildIsNotCheckedDuringAPlannedStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		check := func(ctx context.Context) error {
			info, _ := highlander.FromContext(ctx)
			<-ctx.Done()
			time.Sleep(time.Millisecond)
			tl.add("check of #%d is cancelled", info.Token())
			return ctx.Err()
		}
		r := serve(t, tl, highlander.ChildSpec{Service: untilTold(tl, 4*time.Minute), Shutdown: 5 * time.Minute},
			highlander.WithHealthCheck(highlander.HealthCheck{Check: check, Interval: time.Second, Retries: 1}))
		r.cluster.grant(t)
		time.Sleep(2 * time.Second)
		r.end()
		time.Sleep(time.Hour)
		tl.mustBe(t, `
			0s waiting
			0s acquired #1
			0s started #1
			2s stopping #1: shutdown
			2.001s check of #1 is cancelled
			4m2s child returns
			4m2s stopped #1
			4m2s release called
			4m2s released #1`)
	})
}

func TestServeWaitsForACancelledCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var returned atomic.Bool
		check := func(ctx context.Context) error {
			<-ctx.Done()
			time.Sleep(time.Millisecond)
			returned.Store(true)
			return nil
		}
		err := highlander.Run(t.Context(), highlandertest.New().Node("a"), "job", failsAfter(2*time.Second),
			highlander.WithHealthCheck(highlander.HealthCheck{Check: check, Interval: time.Second}))
		if err != errBoom || !returned.Load() {
			t.Errorf("Run returned %v; the check had returned: %v", err, returned.Load())
		}
	})
}

func TestChecksThatHangDoNotPileUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		mounted := make(chan struct{})
		s := replica(t, highlandertest.New().Node("a"), untilStopped, highlander.WithEligibility(highlander.Eligibility{Check: func(context.Context) error {
			calls.Add(1)
			<-mounted
			return nil
		}}))
		time.Sleep(time.Hour)
		mustBeIn(t, s, highlander.Ineligible)
		if n := calls.Load(); n != 100 {
			t.Errorf("%d calls hang, want 100", n)
		}
		close(mounted)
		time.Sleep(highlander.DefaultEligibilityInterval)
		mustBeIn(t, s, highlander.Running)
	})
}

func TestBadOptionsAreRefused(t *testing.T) {
	for want, option := range map[string]highlander.Option{
		"the argument of WithBackoff is -1s; it must not be negative": highlander.WithBackoff(-time.Second),
		"the argument of WithMaxWait is -1s":                          highlander.WithMaxWait(-time.Second),
		"HealthCheck.Check is nil":                                    highlander.WithHealthCheck(highlander.HealthCheck{}),
		"HealthCheck.Interval is -1ns":                                highlander.WithHealthCheck(highlander.HealthCheck{Check: fails, Interval: -1}),
		"HealthCheck.Timeout is -1ns":                                 highlander.WithHealthCheck(highlander.HealthCheck{Check: fails, Timeout: -1}),
		"HealthCheck.Retries is -1":                                   highlander.WithHealthCheck(highlander.HealthCheck{Check: fails, Retries: -1}),
		"HealthCheck.StartPeriod is -1ns":                             highlander.WithHealthCheck(highlander.HealthCheck{Check: fails, StartPeriod: -1}),
		"Eligibility.Check is nil":                                    highlander.WithEligibility(highlander.Eligibility{}),
		"Eligibility.Interval is -1ns":                                highlander.WithEligibility(highlander.Eligibility{Check: fails, Interval: -1}),
		"Eligibility.Timeout is -1ns":                                 highlander.WithEligibility(highlander.Eligibility{Check: fails, Timeout: -1}),
	} {
		err := highlander.Run(t.Context(), highlandertest.New().Node("a"), "job", fails, option)
		if want = `highlander: child "job": ` + want; err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("error is %v, want %s", err, want)
		}
	}
}
