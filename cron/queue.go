package cron

import (
	"time"

	"highlander/internal/crontab/cronline"
)

// The runs of a crontab start in the order of one queue. Each job posts its turns to it, and begins an
// attempt only with its permission.

// takeSlotIfNeeded reports whether an attempt for a tick may begin now. Otherwise the job waits in the queue.
func (m *stateMachine) takeSlotIfNeeded(now, tick time.Time) bool {
	return m.plan.kind.OpenEnded || m.queueClient.takeSlot(now, tick)
}

// queueBehindOthers reports whether the latest of count ticks that are due has to wait for other jobs.
// That tick then stays due.
func (m *stateMachine) queueBehindOthers(now, tick time.Time, count int64) bool {
	replacesQueued := m.queueClient.tick.After(m.Last) && m.queueClient.tick.Before(tick)
	if m.queueClient.mayAskForSlot(now, tick) && m.takeSlotIfNeeded(now, tick) {
		return false
	}

	if replacesQueued { // recorded now, or a queue that never moves would look healthy
		m.recordNotRun(Missed, m.Next, count-1)
		m.setLast(m.plan, tick.Add(-time.Nanosecond))
	}
	if replacesQueued || now.Sub(tick) >= cronline.LateAfter { // a shorter wait is not worth a save
		m.markQueued(tick)
	}
	if m.plan.MaxLate > 0 {
		m.queueClient.askAgainBy(now, tick.Add(m.plan.MaxLate+time.Millisecond))
	}
	return true
}

// requeueIfLate makes the tick of the run that has begun due again if it has become late during
// its save, as in an outage, and has to wait for other jobs. It reports whether it has done so.
// Like dropIfLate, it gives up no two ticks in a row.
func (m *stateMachine) requeueIfLate(now time.Time) bool {
	run, tick := m.Run, m.Last
	isLastTick := !run.Manual && !m.plan.kind.RunsAtTakeOver && run.Tick == milliOf(tick)
	if !isLastTick || run.Attempts > 1 || m.Paused || m.droppedAfterSave {
		return false
	}
	if m.queueClient.mayAskForSlot(now, tick) {
		return false
	}

	m.droppedAfterSave = true
	m.dropRun(run) // its report is kept until this is saved
	m.setLast(m.plan, tick.Add(-time.Nanosecond))
	m.markQueued(tick)
	return true
}

// markQueued records that the tick which is due waits for other jobs.
func (m *stateMachine) markQueued(tick time.Time) {
	if !m.isQueued() {
		m.log.Info("run is queued behind other runs of its crontab", "tick", m.format(tick))
		m.Queued = milliOf(m.Next)
		m.changed = true
	}
}

// missQueuedTicks records the ticks that wait in the queue as missed, and reports whether there were any.
func (m *stateMachine) missQueuedTicks(now time.Time) bool {
	waits := m.isQueued() || m.queueClient.isWaiting()
	if !waits || !isDue(m.Next, now) {
		return false
	}
	count, latest := ticksBetween(m.plan.schedule, m.Last, now)
	if count > 0 {
		m.recordNotRun(Missed, m.Next, count)
		m.setLast(m.plan, latest)
	}
	return count > 0
}

// isQueued reports whether the tick that is due waits for other jobs.
func (s *state) isQueued() bool { return s.Queued != 0 && s.Queued == milliOf(s.Next) }

// hasUnstartedRun reports whether the open run waits for its first attempt.
func (s *state) hasUnstartedRun() bool { return s.Run != nil && s.Run.Attempts == 0 }

// runsToAnnounce returns the runs that are going, and the next one.
func (m *stateMachine) runsToAnnounce(now time.Time) []cronline.AnnouncedRun {
	var runs []cronline.AnnouncedRun
	for _, run := range m.runsInProgress() {
		switch {
		case !m.awaitsReport():
			runs = append(runs, cronline.AnnouncedRun{Tick: run.Tick.time(), Started: run.started()})
		case m.plan.Rerun && !m.Paused:
			runs = append(runs, cronline.AnnouncedRun{Tick: run.Tick.time()})
		}
	}
	return append(runs, m.nextRunToAnnounce(now)...)
}

// nextRunToAnnounce returns the tick that the job is to take next, if it has one.
func (m *stateMachine) nextRunToAnnounce(now time.Time) []cronline.AnnouncedRun {
	if m.Next.IsZero() {
		return nil
	}
	if count, latest := ticksBetween(m.plan.schedule, m.Last, now); count > 0 {
		return []cronline.AnnouncedRun{{Tick: latest}}
	}
	return []cronline.AnnouncedRun{{Tick: m.Next}}
}
