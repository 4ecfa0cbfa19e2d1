package highlander_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
)

func TestServeOutlastsAnOutageAndReturnsNilAfterACleanStop(t *testing.T) {
	for _, result := range []error{errBoom, nil} {
		synctest.Test(t, func(t *testing.T) {
			node := highlandertest.New().Node("a")
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()

			start, calls := time.Now(), 0
			var recovered time.Duration
			err := highlander.Serve(ctx, node, "mailer", func(ctx context.Context) error {
				if calls++; time.Since(start) < 10*time.Minute {
					return result
				}
				recovered = time.Since(start)
				return untilStopped(ctx)
			})

			if err != nil || calls > 200 || recovered == 0 || recovered > 10*time.Minute+30*time.Second {
				t.Errorf("Serve returned %v after %d calls; the last one began after %v", err, calls, recovered)
			}
			if _, err := node.Lookup(t.Context(), "mailer"); !errors.Is(err, highlander.ErrNotHeld) {
				t.Errorf("the lease was not released: %v", err)
			}
		})
	}
}

func TestServeReturnsWhatRetriesCannotCure(t *testing.T) {
	node := highlandertest.New().Node("a")
	mustMatch(t, highlander.Serve(t.Context(), node, "", untilStopped), highlander.ErrInvalidID)
	mustSay(t, highlander.Serve(t.Context(), node, "x", nil), `highlander: child "x": ChildSpec.Service is nil; a child needs one`)
	mustMatch(t, highlander.Serve(t.Context(), node, "x", failAtOnce, highlander.WithBackoff(0)), highlander.ErrTooManyRestarts)

	_ = node.Close()
	mustMatch(t, highlander.Serve(t.Context(), node, "x", untilStopped), highlander.ErrClosed)
}
