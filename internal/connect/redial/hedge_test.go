package redial_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/connect/redial"
	"highlander/internal/hooks"
)

func TestHedgeLogin(t *testing.T) {
	const moveAt, hangs = 3200 * time.Millisecond, time.Hour
	errRefused := errors.New("refused")

	// An attempt reports its step to p, and returns when and how it ends.
	tests := []struct {
		name         string
		attempt      func(p *redial.Progress, address string, lookup redial.Lookup) (time.Duration, error)
		wantTime     time.Duration
		wantAttempts int32
		wantErr      error
	}{
		{"a silent address is left", func(p *redial.Progress, address string, _ redial.Lookup) (time.Duration, error) {
			if p.Dialing(); address == "old" {
				return hangs, nil
			}
			return 0, nil
		}, 3500 * time.Millisecond, 8, nil},
		{"an address that hangs gets one login, and a slow login at the new one succeeds", func(p *redial.Progress, address string, lookup redial.Lookup) (time.Duration, error) {
			if p.ConnectedWithVeto(address+":5432", lookup, 0, func() bool { return false }); address == "old" {
				return hangs, nil
			}
			return 20 * time.Second, nil
		}, 23500 * time.Millisecond, 2, nil},
		{"a slow dial succeeds", func(p *redial.Progress, _ string, _ redial.Lookup) (time.Duration, error) {
			p.Dialing()
			return 1200 * time.Millisecond, nil
		}, 1200 * time.Millisecond, 3, nil},
		{"a slow login outlives the refusal of a second one", func(p *redial.Progress, _ string, _ redial.Lookup) (time.Duration, error) {
			if p.Waiting(4 * time.Second); p.Attempt > 0 {
				return 0, errRefused
			}
			return 4700 * time.Millisecond, nil
		}, 4700 * time.Millisecond, 3, nil},
		{"a refusal at the new address is reported", func(p *redial.Progress, address string, _ redial.Lookup) (time.Duration, error) {
			if p.Dialing(); address == "old" {
				return hangs, nil
			}
			return 0, errRefused
		}, 3500 * time.Millisecond, 8, errRefused},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				address := func() string {
					if time.Since(start) < moveAt {
						return "old"
					}
					return "new"
				}
				lookup := func(context.Context) ([]string, error) { return []string{address()}, nil }

				// Attempts connect even when they are cancelled, as a driver may.
				var attempts, open atomic.Int32
				var running sync.WaitGroup
				_, err := redial.HedgeLogin(t.Context(), &running, func(ctx context.Context, p *redial.Progress) (int, error) {
					attempts.Add(1)
					d, err := test.attempt(p, address(), lookup)
					if retry.Sleep(ctx, d); err == nil {
						open.Add(1)
					}
					return p.Attempt, err
				}, func(int) { open.Add(-1) })
				running.Wait()

				if took := time.Since(start); !errors.Is(err, test.wantErr) || took != test.wantTime || attempts.Load() != test.wantAttempts {
					t.Errorf("got %v after %v and %d attempts, want %v after %v and %d", err, took, attempts.Load(), test.wantErr, test.wantTime, test.wantAttempts)
				}
				if err == nil {
					open.Add(-1)
				}
				if n := open.Load(); n != 0 {
					t.Errorf("%d other connections are open", n)
				}
			})
		})
	}
}

func TestOnlyARestingNodeIsPatientWithALogin(t *testing.T) {
	connected := func(p *redial.Progress) { p.Connected("db:5432", nil, time.Second-redial.Prompt) }
	for _, test := range []struct {
		role hooks.Role
		step func(*redial.Progress)
		want int32
	}{{hooks.Holding, connected, 30}, {hooks.Standby, connected, 30}, {hooks.Resting, connected, 3}, {hooks.Resting, (*redial.Progress).Dialing, 60}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(hooks.WithRole(t.Context(), func() hooks.Role { return test.role }), 29900*time.Millisecond)
			defer cancel()
			var running sync.WaitGroup
			var attempts atomic.Int32
			_, err := redial.HedgeLogin(ctx, &running, func(ctx context.Context, p *redial.Progress) (int, error) {
				attempts.Add(1)
				test.step(p)
				<-ctx.Done()
				return 0, ctx.Err()
			}, func(int) {})
			running.Wait()
			if err == nil || attempts.Load() != test.want {
				t.Errorf("role %d makes %d attempts, want %d; error: %v", test.role, attempts.Load(), test.want, err)
			}
		})
	}
}

// PgBouncer holds the first login for a server that hangs, and soon refuses further logins.
func TestRestingNodeIsPatientAfterARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(hooks.WithRole(t.Context(), func() hooks.Role { return hooks.Resting }), 30*time.Second)
		defer cancel()
		var running sync.WaitGroup
		var attempts atomic.Int32
		_, _ = redial.HedgeLogin(ctx, &running, func(ctx context.Context, p *redial.Progress) (int, error) {
			if p.Admitted(time.Second, nil); attempts.Add(1) == 1 {
				<-ctx.Done()
			}
			return 0, errDown
		}, func(int) {})
		if running.Wait(); attempts.Load() != 3 {
			t.Errorf("%d attempts, want 3", attempts.Load())
		}
	})
}
