package redial

import (
	"context"
	"time"

	"highlander/internal/hooks"
)

// An address that accepts a dial and then is silent is either a slow server, which every further login slows
// down more, or a proxy whose server is gone, where only a new connection helps. These are the times for which
// a node waits before it tries a new connection.
//
// Attempts are checked every [Interval], so each value is a little less than the time between two attempts.
const (
	urgentPatience  = 900 * time.Millisecond
	standbyPatience = 8500*time.Millisecond - Prompt
	restingPatience = 12*time.Second - Prompt
)

// MayRepeatHandshake reports whether the node of ctx may repeat a handshake that began at the given time. It
// lets standbys be late, so it is only for servers that cannot have a former primary.
func MayRepeatHandshake(ctx context.Context, began time.Time) bool {
	patience := urgentPatience
	if hooks.IsResting(ctx) {
		patience = restingPatience
	} else if hooks.IsStandby(ctx) {
		patience = standbyPatience
	}
	return time.Since(began) >= patience
}
