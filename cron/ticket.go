package cron

import (
	"time"

	"highlander/internal/crontab/cronline"
)

// ticket is a job's side of the queue of its crontab. A job asks the queue before it begins an attempt,
// and then has either a slot or a time at which to ask again.
type ticket struct {
	queue cronline.Queue

	slot       cronline.Slot   // from the beginning of an attempt until its start
	used       []cronline.Slot // of attempts that have ended since the last release
	askAgainAt time.Time       // zero unless the job waits

	// tick is the last tick for which the job has asked. It is late if the job has come late for it,
	// not if it only waits for a slot: a late run may have to leave free slots unused.
	tick time.Time
	late bool
}

func (t *ticket) isWaiting() bool { return !t.askAgainAt.IsZero() }

// hasTurn reports whether a tick is on time, or need no longer wait for the runs of earlier ticks.
func (t *ticket) hasTurn(now, tick time.Time) bool {
	if !tick.Equal(t.tick) {
		t.tick, t.late = tick, now.Sub(tick) >= cronline.LateAfter
	}
	if !t.late {
		return true
	}
	wait := t.queue.WaitForTurn(tick)
	if wait > 0 {
		t.askAgainAt = now.Add(wait)
	}
	return wait == 0
}

// noteSave makes the tick late if a save has taken long, as in an outage that the lease survives.
func (t *ticket) noteSave(took time.Duration) { t.late = t.late || took >= cronline.LateAfter }

// takeSlot reports whether the job has a slot for an attempt.
func (t *ticket) takeSlot(now, tick time.Time) bool {
	if t.slot == nil {
		t.slot = t.queue.TakeSlot(tick)
	}
	if t.slot != nil {
		t.askAgainAt = time.Time{}
		return true
	}
	t.askAgainAt = now.Add(clockCheckInterval)
	t.askAgainBy(now, tick.Add(cronline.LateAfter)) // until then, slots are kept for lines that have not asked
	return false
}

// askAgainBy ends the wait at the given time at the latest, unless that has passed.
func (t *ticket) askAgainBy(now, at time.Time) {
	if at.After(now) && at.Before(t.askAgainAt) {
		t.askAgainAt = at
	}
}

// handOut returns the slot for the attempt that starts.
func (t *ticket) handOut() cronline.Slot {
	slot := t.slot
	if slot == nil {
		return freeSlot{}
	}
	t.slot = nil
	return slot
}

// handIn takes back the slot of an attempt that has ended.
func (t *ticket) handIn(slot cronline.Slot) { t.used = append(t.used, slot) }

// release releases the slots that no attempt has. Post the job's turns first: otherwise a late run
// would still wait for the run that has ended, and a later run would get its slot.
func (t *ticket) release() {
	for _, slot := range append(t.used, t.handOut()) {
		slot.Release()
	}
	t.used = nil
}

// freeSlot is the slot of an attempt that no queue counts.
type freeSlot struct{}

func (freeSlot) Started() {}
func (freeSlot) Release() {}
