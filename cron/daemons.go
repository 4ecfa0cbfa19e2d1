package cron

import (
	"slices"

	"highlander/internal/crontab/cronline"
)

// daemons has the attempts that are over, and whose calls of Job.Run go on for the daemons that they
// have left. Nothing of that is saved. Their contexts end with holder.runCtx, so after the runs have
// drained.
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

// wait returns when all daemons are gone. The lease must be kept until then.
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
