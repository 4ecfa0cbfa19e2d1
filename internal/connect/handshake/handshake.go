// Package handshake decides when the stores of etcd and Kubernetes repeat a handshake.
//
// An address that accepts a dial and then is silent is either a slow server, which every further
// handshake slows down more, or a load balancer whose server is gone, where only a new connection
// helps. A node cannot tell which. So it waits long, unless the wait could cost it a lease.
package handshake

import (
	"context"
	"time"

	"highlander/internal/hooks"
)

// MayRepeat reports whether the node of ctx may repeat a handshake that began at the given time.
func MayRepeat(ctx context.Context, began time.Time) bool {
	patience := 900 * time.Millisecond // one a second, for the few seconds that a lease has left
	switch hooks.RoleOf(ctx) {
	case hooks.Standby:
		patience = 8 * time.Second
	case hooks.Resting:
		patience = 12 * time.Second
	}
	return time.Since(began) >= patience
}
