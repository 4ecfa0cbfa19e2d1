package cronline

import "time"

// LateAfter is the delay from which a tick counts as late.
const LateAfter = time.Second

// Queue decides which run of a set starts next. No method blocks: a job that has to wait asks again
// when [Line.Changed] tells it to.
type Queue interface {
	// Announce replaces the turns of the job, which gives up its place unless it is waiting. A job that is
	// not stopping calls Post at least every ten seconds.
	Announce(runs []AnnouncedRun, waiting bool)

	// DelayForEarlierRuns returns how long a late tick has to wait for the runs of earlier ticks before the job
	// asks again. It returns zero if the job may ask for a slot.
	DelayForEarlierRuns(tick time.Time) time.Duration

	// TakeSlot returns the slot for an attempt, or nil if the job has to wait.
	TakeSlot(tick time.Time) Slot
}

// AnnouncedRun is a run that is going, or the run that a job is to start next. Late runs of other jobs with
// later ticks wait for it.
type AnnouncedRun struct {
	Tick    time.Time
	Started time.Time // zero until the run has started
}

// Slot is the permission to make one attempt. Its methods may be called repeatedly and concurrently.
type Slot interface {
	// Started says that the work of starting the attempt is done.
	Started()

	// Release says that the attempt has ended, or will not be made.
	Release()
}
