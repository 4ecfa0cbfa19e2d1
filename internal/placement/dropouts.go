package placement

import (
	"time"

	"highlander/internal/hooks"
)

// minDropoutGap is the shortest time between two dropouts that count separately. It is needed because a
// node's return from a single dropout can be observed more than once.
const minDropoutGap = 3 * time.Second

// Dropouts decides whether a node is sick. A node drops out when it is cut off or stalled for long enough to
// lose its leases, while another node stays connected. That also applies to a node that holds no lease. After
// two dropouts within [hooks.DemotionAfterFailure], the node is sick: it ranks last for all ids until it has
// had no dropout for that long.
type Dropouts[T Instant] struct {
	recentUntil T // a further dropout before this time makes the node sick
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

// IsRecent reports whether the last dropout is so recent that another dropout would make the node sick.
func (d *Dropouts[T]) IsRecent(now T) bool { return now < d.recentUntil }

// LastUntil returns the end of the period in which the node ranks last, or zero if there was no such period.
func (d *Dropouts[T]) LastUntil() T { return d.lastUntil }
