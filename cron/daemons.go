package cron

import (
	"slices"

	"highlander/internal/crontab/cronline"
)

// daemons lists the attempts whose results are recorded, but whose call of Job.Run continues in
// order to supervise daemon processes that the command has started. The list is not saved. The
// daemons are stopped when holder.runCtx is canceled, which is after the runs have drained.
type daemons []*attempt

func (d *daemons) add(a *attempt) { *d = append(slices.DeleteFunc(*d, (*attempt).hasReturned), a) }

func (d *daemons) exist() bool {
	*d = slices.DeleteFunc(*d, (*attempt).hasReturned)
	return len(*d) > 0
}

// stop stops the daemons at an operator's request.
func (d *daemons) stop() {
	for _, a := range *d {
		a.stop(cronline.ErrStopped)
	}
}

// wait blocks until all daemons have ended. The holder must keep the lease until then, or the next
// holder could start a second copy of a daemon.
func (d *daemons) wait() {
	for _, a := range *d {
		<-a.returned
	}
}

func (a *attempt) hasReturned() bool {
	select {
	case <-a.returned:
		return true
	default:
		return false
	}
}
