package cron

import (
	"context"
	"errors"
	"testing"
	"time"

	"highlander"
	"highlander/internal/crontab/cronline"
)

// leavingDaemon returns a Run that succeeds at once, and leaves a daemon that takes stopTime to stop.
// The channel gets the cause of each stop.
func leavingDaemon(stopTime time.Duration) (func(context.Context) error, <-chan error) {
	causes := make(chan error, 10)
	return func(ctx context.Context) error {
		ctx = cronline.Detach(ctx, nil)
		<-ctx.Done()
		causes <- context.Cause(ctx)
		time.Sleep(stopTime)
		return errors.New("no result of the run")
	}, causes
}

func (w *world) expectHolder(node string) {
	w.t.Helper()
	if holder, err := w.Node("observer").Lookup(w.t.Context(), "job"); err != nil || holder.Node != node {
		w.t.Errorf("the holder is %+v, %v; want %s", holder, err, node)
	}
}

func TestDaemonHasNoTimeOutAndIsNoPartOfTheResult(t *testing.T) {
	inWorld(t, func(w *world) {
		run, stops := leavingDaemon(0)
		w.serve("a", Job{Timeout: time.Minute, Run: run})
		w.until("2h30m")
		w.expect("a 01:00, a 02:00", "01:00 succeeded, 02:00 succeeded")
		w.expectBackground("", "")
		if len(stops) > 0 {
			w.t.Errorf("a daemon was stopped: %v", <-stops)
		}
	})
}

func TestDaemonIsNotDrainedButEndsBeforeTheLease(t *testing.T) {
	inWorld(t, func(w *world) {
		run, _ := leavingDaemon(2 * time.Second)
		job := Job{Drain: time.Hour, Run: run}
		stop := w.serve("a", job)
		w.serve("b", job)
		w.until("1h10m")
		stop()
		w.until("1h10m1s")
		w.expectHolder("a#1")
		w.until("1h10m3s")
		w.expectHolder("b#1")
		w.expect("a 01:00", "01:00 succeeded")
	})
}

// A run that drains may be using the daemon.
func TestDaemonLastsWhileARunOfItsJobDrains(t *testing.T) {
	inWorld(t, func(w *world) {
		first, stops := leavingDaemon(0)
		stop := w.serve("a", Job{Drain: time.Hour, Run: func(ctx context.Context) error {
			if TickOf(ctx).Hour() == 1 {
				return first(ctx)
			}
			return taking(20 * time.Minute)(ctx)
		}})
		w.until("2h10m")
		stop()
		if w.until("2h19m"); len(stops) != 0 {
			w.t.Error("the daemon was stopped during the drain")
		}
		if w.until("2h21m"); len(stops) != 1 {
			w.t.Error("the daemon has outlasted the drain")
		}
	})
}

func TestPlacementDoesNotWaitForADaemon(t *testing.T) {
	inWorld(t, func(w *world) {
		run, _ := leavingDaemon(0)
		w.serve("a", Job{Run: run})
		w.until("1h1m")
		w.serve("b", Job{Run: run}, highlander.WithPriority(1), highlander.WithPreempt(time.Second))
		w.until("1h2m")
		w.expectHolder("b#1")
	})
}

func TestStopEndsTheDaemonsAndFailsNoRun(t *testing.T) {
	inWorld(t, func(w *world) {
		run, stops := leavingDaemon(0)
		w.serve("a", Job{Run: run})
		w.until("2h10m")
		must(w.t, w.client.Stop(w.t.Context(), "job"))
		for range 2 {
			if cause := <-stops; cause != cronline.ErrStopped {
				w.t.Errorf("the cause is %v", cause)
			}
		}

		w.until("2h11m")
		w.expect("a 01:00, a 02:00", "01:00 succeeded, 02:00 succeeded")
		if err := w.client.Stop(w.t.Context(), "job"); !errors.Is(err, ErrNotRunning) {
			w.t.Errorf("without a daemon, Stop returns %v", err)
		}
	})
}
