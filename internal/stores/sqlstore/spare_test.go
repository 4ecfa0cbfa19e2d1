package sqlstore_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"highlander/internal/connect/redial"
	"highlander/internal/hooks"
	"highlander/internal/stores/sqlstore"
)

func TestOnlyAHolderThatIsNotReconnectingGetsASpareConnection(t *testing.T) {
	for _, test := range []struct {
		role    hooks.Role
		hasSlow bool
		want    int
	}{{hooks.Holding, false, 1}, {hooks.Holding, true, 0}, {hooks.Standby, false, 0}, {hooks.Resting, false, 0}} {
		synctest.Test(t, func(t *testing.T) {
			slow := redial.NewSlowConns(func(int) {})
			defer slow.Close()
			if test.hasSlow {
				slow.Keep(0, func(context.Context) error { return nil })
			}
			opened, released := 0, 0
			open := func(context.Context) (int, error) {
				opened++
				return opened, nil
			}

			ctx := hooks.WithRole(t.Context(), func() hooks.Role { return test.role })
			_, stop := sqlstore.OfferSpare(ctx, 12*time.Second, slow, open, func(int) { released++ })
			time.Sleep(time.Second)
			stop()
			if opened != test.want || released != opened {
				t.Errorf("%+v: %d connections were opened, and %d released", test, opened, released)
			}
		})
	}
}
