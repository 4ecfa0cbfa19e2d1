package placement

import (
	"time"

	"highlander/internal/hooks"
)

// minDropoutGap is how far apart two dropouts are at least. A node can be seen to return more than once.
const minDropoutGap = 3 * time.Second

// Dropouts decides whether a node is sick. A node drops out when it is cut off or stalled for long enough to lose
// its leases, whether it has any or not, while another node stays connected. After two dropouts within
// [hooks.DemotionAfterFailure], it goes last for all ids until that time has passed without another dropout.
type Dropouts[T Instant] struct {
	recentUntil T // until then, the next dropout is a repetition
	lastUntil   T
}

// Note counts a dropout.
func (d *Dropouts[T]) Note(now T) {
	isRepeated := d.IsRecent(now) && d.recentUntil-now <= T(hooks.DemotionAfterFailure-minDropoutGap)
	d.recentUntil = now + T(hooks.DemotionAfterFailure)
	if isRepeated {
		d.lastUntil = d.recentUntil
	}
}

// IsRecent reports whether another dropout would make the node go last.
func (d *Dropouts[T]) IsRecent(now T) bool { return now < d.recentUntil }

// LastUntil returns when the node stops going last, or zero if it never did.
func (d *Dropouts[T]) LastUntil() T { return d.lastUntil }
