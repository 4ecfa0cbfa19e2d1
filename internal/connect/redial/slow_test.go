package redial_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/connect/redial"
	"highlander/internal/connect/servererr"
	"highlander/internal/hooks"
)

var (
	errFull   = servererr.Mark(errors.New("too many clients"), servererr.Full)
	errLocked = servererr.Mark(errors.New("lock timeout"), servererr.Locked)
	errDown   = errors.New("down")
)

// outcome is when and how a request or a login ends.
type outcome struct {
	after time.Duration
	err   error
}

func (o outcome) request(ctx context.Context) error {
	if !retry.Sleep(ctx, o.after) {
		return ctx.Err()
	}
	return o.err
}

func (o outcome) login(ctx context.Context) (string, error) {
	if err := o.request(ctx); err != nil {
		return "", err
	}
	return "new", nil
}

func TestSlowConnectionIsKeptUntilANewOneHasLoggedIn(t *testing.T) {
	const ms, never = time.Millisecond, time.Hour
	for _, test := range []struct {
		name           string
		request, login outcome // the caller gives the request up after 3 s
		want           string
		wantTime       time.Duration
		wantClosed     bool
	}{
		{"the address is silent", outcome{after: never}, outcome{after: 10 * ms}, "new", 10 * ms, true},
		{"the server stalls", outcome{after: 4500 * ms}, outcome{after: never}, "old", 1500 * ms, false},
		{"the server is full", outcome{after: 3900 * ms}, outcome{err: errFull}, "old", 900 * ms, false},
		{"the server stays full and slow", outcome{after: never}, outcome{err: errFull}, "", time.Second, false},
		{"a fail-over is under way", outcome{after: never}, outcome{err: errDown}, "", 20 * ms, false},
		{"both answer", outcome{after: 3001 * ms}, outcome{after: 200 * ms}, "new", 200 * ms, true},
		{"the request fails", outcome{3500 * ms, errDown}, outcome{after: 2 * time.Second}, "new", 2 * time.Second, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				closed := make(chan string, 2)
				slow := redial.NewSlowConns(func(conn string) { closed <- conn })
				defer slow.Close()
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				defer cancel()
				if isKept, err := slow.Call(ctx, "old", test.request.request); !isKept || !errors.Is(err, context.DeadlineExceeded) {
					t.Fatalf("Call returns %v, %v", isKept, err)
				}

				start := time.Now()
				got, err := slow.FirstToAnswer(t.Context(), test.login.login)
				synctest.Wait()
				if got != test.want || (err != nil) != (got == "") || time.Since(start) != test.wantTime || (len(closed) > 0) != test.wantClosed {
					t.Errorf("FirstToAnswer returns %q, %v after %v, and has closed %d connections", got, err, time.Since(start), len(closed))
				}
			})
		})
	}
}

func withRole(t *testing.T, role hooks.Role) context.Context {
	return hooks.WithRole(t.Context(), func() hooks.Role { return role })
}

func TestConnectionIsKeptWhenTheServerTimesARequestOut(t *testing.T) {
	slow := redial.NewSlowConns(func(string) {})
	defer slow.Close()
	if isKept, err := slow.Call(t.Context(), "old", outcome{err: errLocked}.request); !isKept || !errors.Is(err, errLocked) {
		t.Errorf("Call returns %v, %v", isKept, err)
	}
}

func TestRestingNodeLogsInOnlyIfItsConnectionStaysSilentOrFails(t *testing.T) {
	for _, test := range []struct {
		ping     outcome
		wantTime time.Duration
		wantNew  bool
	}{
		{outcome{after: 2 * time.Second}, 2 * time.Second, false},
		{outcome{after: time.Hour}, 3 * time.Second, true},
		{outcome{time.Second, errDown}, time.Second, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			slow := redial.NewSlowConns(func(string) {})
			defer slow.Close()
			slow.Keep("old", test.ping.request)
			start := time.Now()
			got, err := slow.FirstToAnswer(withRole(t, hooks.Resting), outcome{}.login)
			if took := time.Since(start); err != nil || (got == "new") != test.wantNew || took.Round(100*time.Millisecond) != test.wantTime {
				t.Errorf("%+v: FirstToAnswer returns %q, %v after %v", test, got, err, took)
			}
		})
	}
}
