//go:build unix

package guard

import (
	"sync/atomic"
	"time"

	"highlander/cmd/highlander/internal/guard/guardproc"
	"highlander/internal/sys/boottime"
)

// deadlineTolerance is how far a deadline may move without counting as changed. Two readings of the
// same deadline differ slightly, because each is converted from a time.Time to the boot clock.
const deadlineTolerance = time.Millisecond

// deadline is the time at which the guard kills a run, as last sent to the guard. A deadline that has
// passed is never extended, because highlander was frozen or has lost the lease, and another node may
// have taken over.
type deadline struct {
	read    func() time.Time
	instant atomic.Int64
	expired chan struct{} // signaled when renew finds that the deadline has passed
}

func newDeadline(read func() time.Time) *deadline {
	d := &deadline{read: read, expired: make(chan struct{}, 1)}
	d.set(guardproc.InstantOf(read()))
	return d
}

func (d *deadline) get() guardproc.Instant  { return guardproc.Instant(d.instant.Load()) }
func (d *deadline) set(i guardproc.Instant) { d.instant.Store(int64(i)) }
func (d *deadline) passed() bool            { return d.get().Passed() }

// renew calls d.read and stores the new deadline, unless the old deadline has passed. It returns the
// time of the reading, and whether the deadline has changed. Only one goroutine may call it.
func (d *deadline) renew() (issued guardproc.Instant, moved bool) {
	// Read the new deadline before the clock. If highlander freezes between the two readings, the clock
	// then shows that the old deadline has passed, and the new deadline is discarded.
	next := guardproc.InstantOf(d.read())
	issued = guardproc.Now()
	if issued >= d.get() {
		notify(d.expired)
		return issued, false
	}
	return issued, d.move(next)
}

// move stores next as the deadline, and reports whether it did. It ignores a change within
// deadlineTolerance, because each change is sent to the guard and wakes it.
func (d *deadline) move(next guardproc.Instant) (moved bool) {
	if moved = time.Duration(next-d.get()).Abs() > deadlineTolerance; moved {
		d.set(next)
	}
	return moved
}

// untilNextCheck returns the time until the boot clock reaches the next multiple of CheckInterval. The
// deadlines of all guards are renewed at those moments, so that highlander wakes once for all guards.
func untilNextCheck() time.Duration {
	return guardproc.CheckInterval - boottime.Now()%guardproc.CheckInterval
}
