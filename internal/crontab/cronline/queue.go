package cronline

import "time"

// LateAfter is how long after its tick a run that has not started counts as late.
const LateAfter = time.Second

// Queue decides the order in which the runs of a crontab start on a node. No method blocks. A job
// that has to wait asks again when it receives from [Line.Changed], or when its own timer expires.
type Queue interface {
	// Announce tells the queue the job's runs in progress and its next run, and replaces the job's
	// previous announcement. waiting says that the job still wants to start a run; if it is false,
	// the queue removes the job from the waiting jobs. A job that is not stopping calls Announce at
	// least every ten seconds.
	Announce(runs []AnnouncedRun, waiting bool)

	// DelayForEarlierRuns returns how long the late run for tick has to wait for other jobs' runs
	// of earlier ticks before the job asks again. It returns zero if the job may call TakeSlot.
	DelayForEarlierRuns(tick time.Time) time.Duration

	// DroppedBefore returns the id of another job that has dropped an earlier tick in the downtime that has made
	// tick late, or "". The answer is final only after DelayForEarlierRuns has returned zero.
	DroppedBefore(tick time.Time) (id string)

	// TakeSlot returns a slot for an attempt for tick, or nil if the job has to wait.
	TakeSlot(tick time.Time) Slot
}

// AnnouncedRun is a run that is in progress, or the run that a job will start next. Another job's
// run that is late (see [LateAfter]) waits for it, if that run's tick is after Tick.
type AnnouncedRun struct {
	Tick    time.Time
	Started time.Time // zero until the run has started

	// Dropped is set instead if there will be no run, because a holder has found Tick too late at that time.
	Dropped time.Time
}

// Slot is the queue's permission to make one attempt. Its methods may be called repeatedly and
// concurrently.
type Slot interface {
	// Started tells the queue that the attempt's command has started, so that it no longer counts
	// towards the limit on attempts that are starting at once.
	Started()

	// Release gives the slot back to the queue, because the attempt has ended or will not be made.
	Release()
}
