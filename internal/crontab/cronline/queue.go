package cronline

import "time"

// LateAfter is how long after its tick a run that has not started counts as late.
const LateAfter = time.Second

// Queue decides the order in which the runs of a crontab start on a node. No method blocks. A job
// that has to wait asks again when it receives from [Line.Changed], or when its own timer expires.
type Queue interface {
	// Announce tells the queue the job's runs in progress and its next run, and replaces the job's
	// previous announcement. Unless waiting is true, the job also loses its position among the
	// waiting jobs. A job that is not stopping calls Announce at least every ten seconds.
	Announce(runs []AnnouncedRun, waiting bool)

	// DelayForEarlierRuns returns how long the late run for tick has to wait for other jobs' runs
	// of earlier ticks before the job asks again. It returns zero if the job may call TakeSlot.
	DelayForEarlierRuns(tick time.Time) time.Duration

	// TakeSlot returns a slot for an attempt for tick, or nil if the job has to wait.
	TakeSlot(tick time.Time) Slot
}

// AnnouncedRun is a run that is in progress, or the run that a job will start next. Other jobs'
// late runs of later ticks wait for it.
type AnnouncedRun struct {
	Tick    time.Time
	Started time.Time // zero until the run has started
}

// Slot is the queue's permission to make one attempt. Its methods may be called repeatedly and
// concurrently.
type Slot interface {
	// Started tells the queue that the attempt's command has started, so that another attempt may
	// begin to start.
	Started()

	// Release tells the queue that the attempt has ended, or will not be made.
	Release()
}
