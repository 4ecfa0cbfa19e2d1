package cronline

import "time"

// Turn is a run that is going, or the run that a job is to start next. Late runs of other jobs with
// later ticks wait for it.
type Turn struct {
	Tick    time.Time
	Started time.Time // zero until the run has started
}
