package redial

import (
	"context"
	"time"

	"highlander/internal/hooks"
)

// An address that accepts a dial and then is silent is either a slow server, which every further login
// slows down more, or a proxy whose server is gone, where only a new connection helps. A node cannot tell
// which. So it waits long, unless the wait could cost it a lease.
//
// Attempts are checked every [Interval], so each value is a little less than the time between two attempts.
const (
	// HandshakePatience is a holder's patience with a server whose logins are cheap.
	HandshakePatience = 900 * time.Millisecond

	standbyPatience = 8500*time.Millisecond - Prompt
	restingPatience = 12*time.Second - Prompt
)

// patienceOf returns how long the node of ctx waits for a step for which a holder waits for ofHolder.
func patienceOf(ctx context.Context, ofHolder time.Duration) time.Duration {
	switch {
	case ofHolder <= Prompt: // a dial, which costs the server nothing
	case hooks.IsResting(ctx):
		return max(ofHolder, restingPatience)
	case hooks.IsStandby(ctx):
		return max(ofHolder, standbyPatience)
	}
	return ofHolder
}

// MayRepeat reports whether the node of ctx may repeat a handshake that began at the given time. It is for
// clients that connect by themselves, and so cannot use [Login].
func MayRepeat(ctx context.Context, began time.Time) bool {
	return time.Since(began) >= patienceOf(ctx, HandshakePatience)
}
