package redial_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/connect/redial"
)

func TestRace(t *testing.T) {
	const ms, timeout = time.Millisecond, 9900 * time.Millisecond
	errRefused, errRejected, errTimeout := errors.New("refused"), errors.New("rejected"), context.DeadlineExceeded

	// A host tells how long an attempt takes, and how it ends.
	type host func(began time.Duration) (time.Duration, error)
	takes := func(d time.Duration, err error) host {
		return func(time.Duration) (time.Duration, error) { return d, err }
	}
	changes := func(at time.Duration, before, after host) host {
		return func(began time.Duration) (time.Duration, error) {
			if began < at {
				return before(began)
			}
			return after(began)
		}
	}
	hangs, refuses, rejects, works := takes(time.Hour, nil), takes(0, errRefused), takes(0, errRejected), takes(0, nil)
	sparing := func(h redial.Host) bool { return h.Running == 0 && !errors.Is(h.Err, errRejected) }

	for name, test := range map[string]struct {
		hosts    []host
		mayRetry func(redial.Host) bool
		winner   int
		took     time.Duration
		attempts int32
		errs     []error
	}{
		"a hung host costs one interval": {hosts: []host{hangs, works}, winner: 1, took: 500 * ms, attempts: 2},
		"a refusal costs nothing":        {hosts: []host{refuses, works}, winner: 1, attempts: 2},
		"a slow attempt wins":            {hosts: []host{hangs, takes(7200*ms, nil)}, winner: 1, took: 7700 * ms, attempts: 16},
		"a hung host is tried again":     {hosts: []host{changes(3200*ms, hangs, works)}, took: 4000 * ms, attempts: 5},
		"a host returns beside a hung one": {
			hosts: []host{hangs, changes(3200*ms, refuses, works)}, winner: 1, took: 3500 * ms, attempts: 8},
		"the only host's first error ends it": {
			hosts: []host{changes(200*ms, hangs, refuses)}, took: 1000 * ms, attempts: 2, errs: []error{errRefused}},
		"each host has one error": {
			hosts: []host{hangs, refuses}, took: timeout, attempts: 20, errs: []error{errRefused, errTimeout}},
		"a host that may not retry passes its turn on": {
			hosts: []host{hangs, changes(700*ms, refuses, works)}, mayRetry: sparing, winner: 1, took: 1000 * ms, attempts: 3},
		"the last error decides on a retry": {
			hosts: []host{hangs, changes(700*ms, refuses, rejects)}, mayRetry: sparing, took: timeout, attempts: 3, errs: []error{errRefused, errTimeout}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				start := time.Now()
				var attempts atomic.Int32
				winner, errs := redial.Race[int]{
					Hosts:    len(test.hosts),
					Interval: redial.Stagger(len(test.hosts)),
					MayRetry: test.mayRetry,
					Try: func(ctx context.Context, i int) (int, error) {
						attempts.Add(1)
						after, err := test.hosts[i](time.Since(start))
						if !retry.Sleep(ctx, after) {
							return 0, ctx.Err()
						}
						return i, err
					},
				}.Run(ctx)

				took := time.Since(start)
				if winner != test.winner || took != test.took || attempts.Load() != test.attempts || !slices.Equal(errs, test.errs) {
					t.Errorf("got host %d and the errors %v after %v and %d attempts, want %d and %v after %v and %d",
						winner, errs, took, attempts.Load(), test.winner, test.errs, test.took, test.attempts)
				}
			})
		})
	}
}

func TestRaceDiscardsLateResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var open atomic.Int32
		_, errs := redial.Race[int32]{
			Hosts:    3,
			Interval: time.Second,
			Try: func(context.Context, int) (int32, error) {
				time.Sleep(2500 * time.Millisecond)
				return open.Add(1), nil
			},
			Discard: func(int32) { open.Add(-1) },
		}.Run(t.Context())
		time.Sleep(time.Hour) // for attempts that Run has left behind
		if errs != nil || open.Load() != 1 {
			t.Errorf("%d connections are open; errors %v", open.Load(), errs)
		}
	})
}

func TestRaceEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		start := time.Now()
		_, errs := redial.Race[int]{
			Hosts:    3,
			Interval: time.Second,
			Try:      func(ctx context.Context, _ int) (int, error) { return 0, ctx.Err() },
		}.Run(ctx)
		if took := time.Since(start); took != 0 || len(errs) != 3 {
			t.Errorf("got the errors %v after %v, want three at once", errs, took)
		}
	})
}
