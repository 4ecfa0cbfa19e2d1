//go:build unix

package guard

import (
	"sync/atomic"
	"time"

	"highlander/cmd/highlander/internal/guard/guardproc"
	"highlander/internal/sys/boottime"
)

// deadlineTolerance is how far a deadline may move without counting as changed. Two readings of the
// same deadline differ slightly, as each is converted between clocks.
const deadlineTolerance = time.Millisecond

// deadline is the last deadline of a run that its guard was sent. Once it has passed it never changes:
// highlander was frozen or the lease is lost, and another node may have taken over.
type deadline struct {
	read    func() time.Time
	instant atomic.Int64
	expired chan struct{} // gets a value when renew finds that the deadline has passed
}

func newDeadline(read func() time.Time) *deadline {
	d := &deadline{read: read, expired: make(chan struct{}, 1)}
	d.set(guardproc.InstantOf(read()))
	return d
}

func (d *deadline) get() guardproc.Instant  { return guardproc.Instant(d.instant.Load()) }
func (d *deadline) set(i guardproc.Instant) { d.instant.Store(int64(i)) }
func (d *deadline) passed() bool            { return d.get().Passed() }

// renew reads the deadline again. It returns the time of the reading, and whether the deadline has
// moved. Only one goroutine may call it.
func (d *deadline) renew() (issued guardproc.Instant, moved bool) {
	next := guardproc.InstantOf(d.read()) // before the clock, as highlander may be frozen between the two
	issued = guardproc.Now()
	if issued >= d.get() {
		notify(d.expired)
		return issued, false
	}
	return issued, d.move(next)
}

// move ignores a deadline that has not changed: each message wakes the guard.
func (d *deadline) move(next guardproc.Instant) (moved bool) {
	if moved = time.Duration(next-d.get()).Abs() > deadlineTolerance; moved {
		d.set(next)
	}
	return moved
}

// untilNextCheck returns the time until the clock reaches a multiple of CheckInterval. The deadlines
// of all guards are renewed at those moments, so that highlander wakes once for all of them.
func untilNextCheck() time.Duration {
	return guardproc.CheckInterval - boottime.Now()%guardproc.CheckInterval
}
