package nats

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestRace(t *testing.T) {
	const hangs, fails = time.Duration(-1), time.Duration(-2)
	for name, c := range map[string]struct {
		attempts    []time.Duration // how long each takes
		stopAtError bool
		winner      int // counted from 1; 0 for none
		took        time.Duration
		discarded   []int
	}{
		"a hung attempt costs one interval": {attempts: []time.Duration{hangs, hangs, 0}, winner: 3, took: 2 * time.Second},
		"a failed attempt costs nothing":    {attempts: []time.Duration{fails, 0}, winner: 2},
		"a slow attempt can win":            {attempts: []time.Duration{5 * time.Second, hangs}, winner: 1, took: 5 * time.Second},
		"a late result is discarded":        {attempts: []time.Duration{3 * time.Second, 0}, winner: 2, took: 3 * time.Second, discarded: []int{1}},
		"all fail":                          {attempts: []time.Duration{fails, fails}},
		"the first error ends it":           {attempts: []time.Duration{hangs, fails, 0}, stopAtError: true, took: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var discarded []int
				began := time.Now()
				winner, errs := race[int]{
					attempts:    len(c.attempts),
					interval:    time.Second,
					stopAtError: c.stopAtError,
					discard:     func(n int) { discarded = append(discarded, n) },
					try: func(ctx context.Context, i int) (int, error) {
						switch c.attempts[i] {
						case hangs:
							<-ctx.Done()
							return 0, ctx.Err()
						case fails:
							return 0, errors.New("failed")
						}
						time.Sleep(c.attempts[i])
						return i + 1, nil
					},
				}.run(t.Context())

				if took := time.Since(began); winner != c.winner || (errs == nil) != (winner > 0) || took != c.took || !slices.Equal(discarded, c.discarded) {
					t.Errorf("attempt %d won after %v with the errors %v, and %v were discarded", winner, took, errs, discarded)
				}
			})
		})
	}
}
