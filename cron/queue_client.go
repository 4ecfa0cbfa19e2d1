package cron

import (
	"time"

	"highlander/internal/crontab/cronline"
)

// queueClient is a job's connection to the queue that orders the runs of its crontab. Before it
// prepares an attempt, the job asks the queue for a slot, which is the permission to start. It then
// has either a slot or a time at which to ask again.
type queueClient struct {
	queue cronline.Queue

	// showAfter is how long after its tick a waiting run is shown as queued, which costs a save.
	showAfter time.Duration

	slot       cronline.Slot   // the queue's permission for the prepared attempt, until that attempt starts
	returned   []cronline.Slot // slots of ended attempts, which releaseSlots will give to the queue
	askAgainAt time.Time       // zero unless the job is waiting in the queue

	// tick is the last tick that the job has asked to run. late is true if that tick was at least
	// LateAfter overdue when the job first asked, or if a save has taken that long. A run that is
	// marked late has to wait for other jobs' runs of earlier ticks, even while slots are free. To
	// spare an on-time run that extra wait, waiting for a slot does not set late.
	tick time.Time
	late bool
}

// newQueueClient returns the client of a job. In a set, thousands of runs may wait for seconds only to be saved, and
// a second save for each would double that time.
func newQueueClient(line cronline.Line[Job]) queueClient {
	if line.Spec().IsCommand {
		return queueClient{queue: line, showAfter: cronline.LateAfter}
	}
	return queueClient{queue: line, showAfter: clockCheckInterval}
}

func (c *queueClient) isWaiting() bool { return !c.askAgainAt.IsZero() }

// mayAskForSlot reports whether the job may ask the crontab's queue for a slot for tick. A tick
// that is on time always may. A late tick first waits for other jobs' runs of earlier ticks; in
// that case mayAskForSlot sets askAgainAt.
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

// noteSave marks c.tick as late if a save has taken at least LateAfter. That happens, for example,
// when the server was down for a time that was too short to end the lease.
func (c *queueClient) noteSave(took time.Duration) { c.late = c.late || took >= cronline.LateAfter }

// takeSlot asks the queue for a slot, unless the job already has one, and reports whether the job
// has a slot now. If not, it sets askAgainAt.
func (c *queueClient) takeSlot(now, tick time.Time) bool {
	if c.slot == nil {
		c.slot = c.queue.TakeSlot(tick)
	}
	if c.slot != nil {
		c.askAgainAt = time.Time{}
		return true
	}
	c.askAgainAt = now.Add(clockCheckInterval)
	// Ask again when the wait is to be shown. Until then, the queue of a crontab may reserve free slots
	// for jobs higher up that are due and have not asked yet, and it sends no notification
	// when that reservation ends.
	c.askAgainBy(now, tick.Add(c.showAfter))
	return false
}

// askAgainBy makes a waiting job ask the queue again no later than at. It ignores a time that is
// not in the future.
func (c *queueClient) askAgainBy(now, at time.Time) {
	if at.After(now) && at.Before(c.askAgainAt) {
		c.askAgainAt = at
	}
}

// transferSlot gives the job's slot, the queue's permission for one attempt, to the caller, which
// starts that attempt. If the job has no slot, it returns a slot that does nothing.
func (c *queueClient) transferSlot() cronline.Slot {
	slot := c.slot
	if slot == nil {
		return freeSlot{}
	}
	c.slot = nil
	return slot
}

// returnSlot takes back the queue's slot from an attempt that has ended. The queue can give that
// slot to another job only after releaseSlots is called.
func (c *queueClient) returnSlot(slot cronline.Slot) { c.returned = append(c.returned, slot) }

// releaseSlots gives the queue all slots that no running attempt uses. Call Line.Announce first.
// Otherwise the queue would still delay a late run for the run that has just ended, and would give
// the free slot to a later run.
func (c *queueClient) releaseSlots() {
	for _, slot := range append(c.returned, c.transferSlot()) {
		slot.Release()
	}
	c.returned = nil
}

// freeSlot stands in for the queue's permission to start an attempt, if no queue limits that
// attempt. Its methods do nothing.
type freeSlot struct{}

func (freeSlot) Started() {}
func (freeSlot) Release() {}
