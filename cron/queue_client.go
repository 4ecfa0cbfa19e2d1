package cron

import (
	"time"

	"highlander/internal/crontab/cronline"
)

// queueClient is a job's side of the queue of its crontab. A job asks the queue before it begins an attempt,
// and then has either a slot or a time at which to ask again.
type queueClient struct {
	queue cronline.Queue

	slot       cronline.Slot   // from the beginning of an attempt until its start
	returned   []cronline.Slot // of attempts that have ended since the last release
	askAgainAt time.Time       // zero unless the job waits

	// tick is the last tick for which the job has asked. It is late if the job has come late for it,
	// not if it only waits for a slot: a late run may have to leave free slots unused.
	tick time.Time
	late bool
}

func (c *queueClient) isWaiting() bool { return !c.askAgainAt.IsZero() }

// mayAskForSlot reports whether a tick is on time, or need no longer wait for the runs of earlier ticks.
func (c *queueClient) mayAskForSlot(now, tick time.Time) bool {
	if !tick.Equal(c.tick) {
		c.tick, c.late = tick, now.Sub(tick) >= cronline.LateAfter
	}
	if !c.late {
		return true
	}
	wait := c.queue.DelayForEarlierRuns(tick)
	if wait > 0 {
		c.askAgainAt = now.Add(wait)
	}
	return wait == 0
}

// noteSave makes the tick late if a save has taken long, as in an outage that the lease survives.
func (c *queueClient) noteSave(took time.Duration) { c.late = c.late || took >= cronline.LateAfter }

// takeSlot reports whether the job has a slot for an attempt.
func (c *queueClient) takeSlot(now, tick time.Time) bool {
	if c.slot == nil {
		c.slot = c.queue.TakeSlot(tick)
	}
	if c.slot != nil {
		c.askAgainAt = time.Time{}
		return true
	}
	c.askAgainAt = now.Add(clockCheckInterval)
	c.askAgainBy(now, tick.Add(cronline.LateAfter)) // until then, slots are kept for lines that have not asked
	return false
}

// askAgainBy ends the wait at the given time at the latest, unless that has passed.
func (c *queueClient) askAgainBy(now, at time.Time) {
	if at.After(now) && at.Before(c.askAgainAt) {
		c.askAgainAt = at
	}
}

// transferSlot returns the slot for the attempt that starts.
func (c *queueClient) transferSlot() cronline.Slot {
	slot := c.slot
	if slot == nil {
		return freeSlot{}
	}
	c.slot = nil
	return slot
}

// returnSlot takes back the slot of an attempt that has ended.
func (c *queueClient) returnSlot(slot cronline.Slot) { c.returned = append(c.returned, slot) }

// releaseSlots releases the slots that no attempt has. Post the job's turns first: otherwise a late run
// would still wait for the run that has ended, and a later run would get its slot.
func (c *queueClient) releaseSlots() {
	for _, slot := range append(c.returned, c.transferSlot()) {
		slot.Release()
	}
	c.returned = nil
}

// freeSlot is the slot of an attempt that no queue counts.
type freeSlot struct{}

func (freeSlot) Started() {}
func (freeSlot) Release() {}
