package cron

import (
	"time"

	"highlander/internal/crontab/cronline"
)

// The runs of a crontab start in the order of one queue. Each job posts its turns to it, and begins an
// attempt only with its permission.

// mayBegin reports whether an attempt for a tick may begin now. Otherwise the job waits in the queue.
func (l *ledger) mayBegin(now, tick time.Time) bool {
	return l.plan.kind.OpenEnded || l.queueClient.takeSlot(now, tick)
}

// queueBehindOthers reports whether the latest of count ticks that are due has to wait for other jobs.
// That tick then stays due.
func (l *ledger) queueBehindOthers(now, tick time.Time, count int64) bool {
	replacesQueued := l.queueClient.tick.After(l.Last) && l.queueClient.tick.Before(tick)
	if l.queueClient.mayAskForSlot(now, tick) && l.mayBegin(now, tick) {
		return false
	}

	if replacesQueued { // recorded now, or a queue that never moves would look healthy
		l.pass(Missed, l.Next, count-1)
		l.setLast(l.plan, tick.Add(-time.Nanosecond))
	}
	if replacesQueued || now.Sub(tick) >= cronline.LateAfter { // a shorter wait is not worth a save
		l.markQueued(tick)
	}
	if l.plan.MaxLate > 0 {
		l.queueClient.askAgainBy(now, tick.Add(l.plan.MaxLate+time.Millisecond))
	}
	return true
}

// requeueIfLate makes the tick of the run that has begun due again if it has become late during
// its save, as in an outage, and has to wait for other jobs. It reports whether it has done so.
// Like dropIfLate, it gives up no two ticks in a row.
func (l *ledger) requeueIfLate(now time.Time) bool {
	run, tick := l.Run, l.Last
	isLastTick := !run.Manual && !l.plan.kind.RunsAtTakeOver && run.Tick == milliOf(tick)
	if !isLastTick || run.Attempts > 1 || l.Paused || l.dropped {
		return false
	}
	if l.queueClient.mayAskForSlot(now, tick) {
		return false
	}

	l.dropped = true
	l.dropRun(run) // its report is kept until this is saved
	l.setLast(l.plan, tick.Add(-time.Nanosecond))
	l.markQueued(tick)
	return true
}

// markQueued records that the tick which is due waits for other jobs.
func (l *ledger) markQueued(tick time.Time) {
	if !l.isQueued() {
		l.log.Info("run is queued behind other runs of its crontab", "tick", l.format(tick))
		l.Queued = milliOf(l.Next)
		l.changed = true
	}
}

// missQueuedTicks records the ticks that wait in the queue as missed, and reports whether there were any.
func (l *ledger) missQueuedTicks(now time.Time) bool {
	waits := l.isQueued() || l.queueClient.isWaiting()
	if !waits || !isDue(l.Next, now) {
		return false
	}
	count, latest := ticksBetween(l.plan.schedule, l.Last, now)
	if count > 0 {
		l.pass(Missed, l.Next, count)
		l.setLast(l.plan, latest)
	}
	return count > 0
}

// isQueued reports whether the tick that is due waits for other jobs.
func (s *state) isQueued() bool { return s.Queued != 0 && s.Queued == milliOf(s.Next) }

// hasUnstartedRun reports whether the open run waits for its first attempt.
func (s *state) hasUnstartedRun() bool { return s.Run != nil && s.Run.Attempts == 0 }

// runsToAnnounce returns the runs that are going, and the next one.
func (l *ledger) runsToAnnounce(now time.Time) []cronline.AnnouncedRun {
	var runs []cronline.AnnouncedRun
	for _, run := range l.goingRuns() {
		switch {
		case !l.awaitsReport():
			runs = append(runs, cronline.AnnouncedRun{Tick: run.Tick.time(), Started: run.started()})
		case l.plan.Rerun && !l.Paused:
			runs = append(runs, cronline.AnnouncedRun{Tick: run.Tick.time()})
		}
	}
	return append(runs, l.nextRunToAnnounce(now)...)
}

// nextRunToAnnounce returns the tick that the job is to take next, if it has one.
func (l *ledger) nextRunToAnnounce(now time.Time) []cronline.AnnouncedRun {
	if l.Next.IsZero() {
		return nil
	}
	if count, latest := ticksBetween(l.plan.schedule, l.Last, now); count > 0 {
		return []cronline.AnnouncedRun{{Tick: latest}}
	}
	return []cronline.AnnouncedRun{{Tick: l.Next}}
}
