package cron

import (
	"time"

	"highlander/internal/crontab/cronline"
)

// The late runs of a named crontab start in the order of their ticks. Each job posts its turns to the
// crontab, and asks it before it takes a late tick.

// lateAfter is the delay from which a tick counts as late.
const lateAfter = time.Second

// queueBehindOthers reports whether a tick that could start has to wait for other jobs. The tick then
// stays due.
func (l *ledger) queueBehindOthers(now, tick time.Time) bool {
	wait := l.timeToTurn(now, tick)
	if wait > 0 {
		l.queue(now, tick, wait)
	}
	return wait > 0
}

// putBackIfOthersGoFirst makes the tick of the run that has begun due again if it has become late during
// its save, as in an outage, and has to wait for other jobs. It reports whether it has done so.
// Like dropIfLate, it gives up no two ticks in a row.
func (l *ledger) putBackIfOthersGoFirst(now time.Time) bool {
	run, tick := l.Run, l.Last
	isLastTick := !run.Manual && !l.plan.kind.RunsAtTakeOver && run.Tick == milliOf(tick)
	if !isLastTick || run.Attempts > 1 || l.Paused || l.dropped {
		return false
	}
	wait := l.timeToTurn(now, tick)
	if wait == 0 {
		return false
	}

	l.dropped = true
	l.dropRun(run) // its report is kept until this is saved
	l.setLast(l.plan, tick.Add(-time.Nanosecond))
	l.queue(now, tick, wait)
	return true
}

// timeToTurn returns how long a tick has to wait before the job asks again; zero if its run may start.
func (l *ledger) timeToTurn(now, tick time.Time) time.Duration {
	if now.Sub(tick) < lateAfter {
		return 0
	}
	return l.waitForTurn(tick)
}

// queue notes that a tick which is due waits for other jobs.
func (l *ledger) queue(now, tick time.Time, wait time.Duration) {
	l.askAgainAt = now.Add(wait)
	if next := nextTick(l.plan.schedule, tick); isDue(next, l.askAgainAt) { // it is on time, and replaces this one
		l.askAgainAt = next
	}
	if !l.isQueued() {
		l.log.Info("a late run waits for the runs of earlier ticks in its crontab", "tick", l.format(tick))
		l.Queued = milliOf(l.Next)
		l.changed = true
	}
}

// isQueued reports whether the tick that is due waits for other jobs.
func (s *state) isQueued() bool { return s.Queued != 0 && s.Queued == milliOf(s.Next) }

// turns returns the runs that are going, and the next one.
func (l *ledger) turns(now time.Time) []cronline.Turn {
	var turns []cronline.Turn
	for _, run := range l.goingRuns() {
		switch {
		case !l.awaitsReport():
			turns = append(turns, cronline.Turn{Tick: run.Tick.time(), Started: run.started()})
		case l.plan.Rerun && !l.Paused:
			turns = append(turns, cronline.Turn{Tick: run.Tick.time()})
		}
	}
	return append(turns, l.nextTurn(now)...)
}

// nextTurn returns the tick that the job is to take next, if it has one.
func (l *ledger) nextTurn(now time.Time) []cronline.Turn {
	if l.Next.IsZero() {
		return nil
	}
	if count, latest := ticksBetween(l.plan.schedule, l.Last, now); count > 0 {
		return []cronline.Turn{{Tick: latest}}
	}
	return []cronline.Turn{{Tick: l.Next}}
}
