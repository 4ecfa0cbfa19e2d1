package cron

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"highlander"
)

func TestPlacementWaitsForARun(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Run: taking(30 * time.Minute)})
		w.until("1h")
		w.serve("b", Job{}, highlander.WithPriority(1), highlander.WithPreempt(time.Second))
		w.until("2h")
		w.expect("a 01:00, b 02:00", "01:00 succeeded, 02:00 succeeded")
	})
}

func TestJobMovesAfterThreeFailedTicks(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Run: failing})
		w.serve("b", Job{})
		w.until("5h")
		w.expect("a 01:00, a 02:00, a 03:00, b 04:00, b 05:00", "01:00 failed, 02:00 failed, 03:00 failed, 04:00 succeeded, 05:00 succeeded")
	})
}

func TestFailedTicksCountAcrossDeploys(t *testing.T) {
	inWorld(t, func(w *world) {
		stop := w.serve("a", Job{Run: failing})
		w.until("2h30m")
		stop()
		w.until("2h31m")
		w.serve("a", Job{Run: failing})
		w.serve("b", Job{})
		w.until("4h")
		w.expect("a 01:00, a 02:00, a 03:00, b 04:00", "01:00 failed, 02:00 failed, 03:00 failed, 04:00 succeeded")
	})
}

func TestFailingJobMovesWhenANodeAppears(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Run: failing})
		w.until("4h59m59s")
		w.serve("b", Job{})
		w.until("5h")
		w.expect("a 01:00, a 02:00, a 03:00, a 04:00, b 05:00", "01:00 failed, 02:00 failed, 03:00 failed, 04:00 failed, 05:00 succeeded")
	})
}

func TestRetriesThatLastUntilTheNextTickDoNotKeepTheJob(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Run: failing, Retries: 9, RetryDelay: 40 * time.Minute})
		w.serve("b", Job{Retries: 9})
		w.until("4h")
		w.expect("a 01:00, a 01:00+40m0s, a 02:00, a 02:00+40m0s, a 03:00, b 03:00+40m0s, b 04:00", "01:00 failed, 02:00 failed, 03:00 succeeded, 04:00 succeeded")
	})
}

func TestPreferredHostThatFailsGetsThreeOfSevenTicks(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Run: failing}, highlander.WithPriority(1), highlander.WithPreempt(time.Second))
		w.serve("b", Job{})
		w.until("21h")
		if got := w.status().Counts; got != (Counts{Failed: 9, Succeeded: 12}) {
			w.t.Errorf("counts %+v", got)
		}
	})
}

// eligibleUnless returns a check that fails while unmounted is true.
func eligibleUnless(unmounted *atomic.Bool) highlander.Option {
	return highlander.WithEligibility(highlander.Eligibility{Interval: time.Minute, Check: func(context.Context) error {
		if unmounted.Load() {
			return errors.New("the volume is gone")
		}
		return nil
	}})
}

func TestTickRunsElsewhereWhenTheHolderIsNoLongerEligible(t *testing.T) {
	inWorld(t, func(w *world) {
		var unmounted atomic.Bool
		w.serve("a", Job{}, eligibleUnless(&unmounted))
		w.serve("b", Job{})
		w.until("1h30m")
		unmounted.Store(true)
		w.until("3h")
		w.expect("a 01:00, b 02:00, b 03:00", "01:00 succeeded, 02:00 succeeded, 03:00 succeeded")
	})
}

func TestTickRunsLateWhenItsOnlyNodeIsEligibleAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		var unmounted atomic.Bool
		w.serve("a", Job{}, eligibleUnless(&unmounted))
		w.until("30m")
		unmounted.Store(true)
		w.until("1h9m30s")
		unmounted.Store(false)
		w.until("2h")
		w.expect("a 01:00+9m32s, a 02:00", "01:00 succeeded, 02:00 succeeded")
	})
}

func TestFourthTickRunsElsewhereAfterADeployToTheBadHost(t *testing.T) {
	preferred := []highlander.Option{highlander.WithPriority(1), highlander.WithPreempt(time.Second)}
	inWorld(t, func(w *world) {
		stop := w.serve("a", Job{Run: failing}, preferred...)
		w.serve("b", Job{})
		w.until("3h10m")
		stop()
		w.until("3h11m")
		w.serve("a", Job{Run: failing}, preferred...)
		w.until("5h")
		w.expect("a 01:00, a 02:00, a 03:00, b 04:00, b 05:00", "01:00 failed, 02:00 failed, 03:00 failed, 04:00 succeeded, 05:00 succeeded")
	})
}

func TestRepairedHostKeepsTheJobAfterATriggeredRun(t *testing.T) {
	inWorld(t, func(w *world) {
		stopA := w.serve("a", Job{Run: failing})
		stopB := w.serve("b", Job{})
		w.until("3h10m")
		stopA()
		w.until("3h11m")
		w.serve("a", Job{})
		stopB()
		w.until("3h12m")
		w.serve("b", Job{})
		w.until("3h30m")
		must(w.t, w.client.Trigger(w.t.Context(), "job"))
		w.until("4h")
		w.expect("a 01:00, a 02:00, a 03:00, a 03:30, a 04:00", "01:00 failed, 02:00 failed, 03:00 failed, 03:30 succeeded, 04:00 succeeded")
	})
}

// slowCheck is an eligibility check that passes after two seconds.
func slowCheck() highlander.Option {
	return highlander.WithEligibility(highlander.Eligibility{Check: taking(2 * time.Second)})
}

func TestSlowEligibilityCheckMakesNoTickTooLate(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{MaxLate: time.Second}, slowCheck())
		w.until("1h1m")
		w.expect("a 01:00+2s", "01:00 succeeded")
	})
}

func TestCrashDuringTheEligibilityCheckLosesNoTick(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{}, slowCheck())
		w.until("1m")
		w.serve("b", Job{})
		w.until("1h1s")
		w.Crash("a")
		w.until("1h1m")
		w.expect("b 01:00+1s", "01:00 succeeded")
	})
}
