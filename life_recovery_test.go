package highlander_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/internal/base/retry"
)

// script is a child whose runs fail after the given times, on whichever node. Later runs work.
type script struct {
	runs    []time.Duration
	started atomic.Int64
	isSick  atomic.Bool
}

// awaitFault returns true when it is time for this run to fail, or false when ctx ends.
func (s *script) awaitFault(ctx context.Context) bool {
	if n := int(s.started.Add(1)) - 1; n < len(s.runs) {
		return retry.Sleep(ctx, s.runs[n])
	}
	<-ctx.Done()
	return false
}

func (s *script) Serve(ctx context.Context) error {
	if s.awaitFault(ctx) {
		return errBoom
	}
	return nil
}

// sicken is Serve for a child that fails its health check instead of returning.
func (s *script) sicken(ctx context.Context) error {
	s.isSick.Store(s.awaitFault(ctx))
	<-ctx.Done()
	s.isSick.Store(false)
	return nil
}

func (s *script) check(context.Context) error {
	if s.isSick.Load() {
		return errBoom
	}
	return nil
}

// forEachKindOfChild runs a test on two nodes, for each way in which the runs of a script can fail.
func forEachKindOfChild(t *testing.T, runs []time.Duration, test func(*testing.T, *failingReplicas)) {
	type spec = highlander.ChildSpec
	for name, serve := range map[string]func(*testing.T, *script) *failingReplicas{
		"restarted": func(t *testing.T, s *script) *failingReplicas { return serveFailing(t, 2, spec{Service: s}) },
		"handed over": func(t *testing.T, s *script) *failingReplicas {
			return serveFailing(t, 2, spec{Service: s, MaxRestarts: -1})
		},
		"supervised": func(t *testing.T, s *script) *failingReplicas {
			return serveFailing(t, 1, spec{Service: oneForOne(s), MaxRestarts: 9})
		},
		"escalated": func(t *testing.T, s *script) *failingReplicas {
			return serveFailing(t, 2, spec{Service: oneForOne(s), MaxRestarts: -1})
		},
		"paused in a tree": func(t *testing.T, s *script) *failingReplicas {
			return serveFailing(t, 1, spec{Service: oneForOne(backsOff(oneForOne(s), time.Second)), MaxRestarts: -1})
		},
		"unhealthy": func(t *testing.T, s *script) *failingReplicas {
			check := highlander.HealthCheck{Check: s.check, Interval: time.Second, Retries: 1}
			return serveFailing(t, 2, spec{Service: highlander.ServiceFunc(s.sicken)}, highlander.WithHealthCheck(check))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, serve(t, &script{runs: runs})) })
		})
	}
}

func TestSlowFailuresAreACrashLoop(t *testing.T) {
	const run = 127 * time.Second
	forEachKindOfChild(t, []time.Duration{run, run, run, run}, func(t *testing.T, r *failingReplicas) {
		if f, alarms := r.after(4*run + 4*time.Minute); f.InRow != 4 || len(alarms) != 1 {
			t.Errorf("four minutes after the last failure: %+v, and the alarms are %+v", f, alarms)
		}
		if f, _ := r.after(30 * time.Second); f.InRow != 0 || f.LongestRun != 0 {
			t.Errorf("after a run of twice the length: %+v", f)
		}
	})
}

func TestBurstOfFailuresIsOverAfterTenSeconds(t *testing.T) {
	const sound, run = 15 * time.Minute, 500 * time.Millisecond
	forEachKindOfChild(t, []time.Duration{sound, run, run, run}, func(t *testing.T, r *failingReplicas) {
		if f, _ := r.after(sound + 10*time.Second); f.InRow != 4 {
			t.Errorf("after the burst: %+v", f)
		}
		if f, _ := r.after(8 * time.Second); f.InRow != 0 {
			t.Errorf("ten seconds into a sound run: %+v", f)
		}
	})
}

func TestRareFailuresAreNoCrashLoop(t *testing.T) {
	const run = 11 * time.Minute
	forEachKindOfChild(t, []time.Duration{run, run, run}, func(t *testing.T, r *failingReplicas) {
		if f, alarms := r.after(3*run + time.Minute); f.InRow != 1 || len(alarms) != 0 {
			t.Errorf("the failure is %+v, and the alarms are %+v", f, alarms)
		}
	})
}
