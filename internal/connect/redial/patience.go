package redial

import (
	"context"
	"time"

	"highlander/internal/hooks"
)

// An address may accept a dial and then stay silent. It may be a slow server, and each further login would
// slow that server down more. Or it may be a proxy whose server is gone, and then only a new connection
// helps. These constants say how long a node waits before it tries a new connection.
//
// Attempts are checked every [Interval], so each value is a little less than the time between two attempts.
const (
	urgentPatience  = 900 * time.Millisecond
	standbyPatience = 8500*time.Millisecond - Prompt
	restingPatience = 12*time.Second - Prompt
)

// MayRepeatHandshake reports whether the node of ctx may repeat a handshake that began at the given time. It
// makes standbys wait several seconds, so use it only for servers that cannot leave a writable former
// primary.
func MayRepeatHandshake(ctx context.Context, began time.Time) bool {
	patience := urgentPatience
	if hooks.IsResting(ctx) {
		patience = restingPatience
	} else if hooks.IsStandby(ctx) {
		patience = standbyPatience
	}
	return time.Since(began) >= patience
}
