package sqlstore_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"highlander/internal/connect/redial"
	"highlander/internal/connect/servererr"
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
			slow := redial.NewPrimary(nil, func(int) {})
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

func TestFullServerIsRarelyAskedForASpareConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logins := 0
		refuse := func(context.Context, redial.LoginOptions) (int, error) {
			logins++
			return 0, servererr.Mark(errors.New("too many clients"), servererr.Full)
		}
		primary := redial.NewPrimary(refuse, func(int) {})
		defer primary.Close()
		for range 30 {
			_, stop := sqlstore.OfferSpare(t.Context(), 12*time.Second, primary, primary.Spare, func(int) {})
			time.Sleep(time.Second)
			stop()
		}
		if logins != 3 {
			t.Errorf("%d logins in 30 s, want 3", logins)
		}
	})
}
