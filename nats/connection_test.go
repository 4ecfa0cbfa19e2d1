package nats

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/nats-io/nats.go"

	"highlander/internal/hooks"
)

func TestRestingNodeDoesNotRepeatARequest(t *testing.T) {
	for role, want := range map[hooks.Role]int{hooks.Standby: maxRequests, hooks.Resting: 1} {
		synctest.Test(t, func(t *testing.T) {
			var requests atomic.Int32
			ctx := hooks.WithRole(t.Context(), func() hooks.Role { return role })
			_, err := request(ctx, &connection{Conn: new(nats.Conn)}, func(ctx context.Context) (int, error) {
				requests.Add(1)
				<-ctx.Done()
				return 0, ctx.Err()
			}, nil)
			if got := int(requests.Load()); got != want || !errors.Is(err, errNoAnswer) {
				t.Errorf("role %d sends %d requests, want %d; error: %v", role, got, want, err)
			}
		})
	}
}
