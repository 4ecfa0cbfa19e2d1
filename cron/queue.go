package cron

import (
	"time"

	"highlander/internal/crontab/cronline"
)

// The jobs of a crontab share one queue, which decides the order in which their runs start. Each
// job tells the queue about its current and next runs (Line.Announce), and prepares an attempt only
// when the queue has given it a slot, the permission to start one attempt.

// takeSlotIfNeeded asks the crontab's queue for a slot, and reports whether an attempt for tick may
// be prepared now. If not, the job waits in the queue. A run that may never end (@reboot) needs no
// slot.
func (m *stateMachine) takeSlotIfNeeded(now, tick time.Time) bool {
	return m.plan.kind.OpenEnded || m.queueClient.takeSlot(now, tick)
}

// queueBehindOthers asks the crontab's queue whether tick, the latest of count due ticks, can run
// now. It returns true if the run has to wait for other jobs. The tick then stays due.
func (m *stateMachine) queueBehindOthers(now, tick time.Time, count int64) bool {
	replacesQueued := m.queueClient.tick.After(m.Last) && m.queueClient.tick.Before(tick)
	if m.queueClient.mayAskForSlot(now, tick) && m.takeSlotIfNeeded(now, tick) {
		// If only this tick has waited, the older ticks were missed for another reason, such as a
		// downtime, and recordNotRun must not blame the queue.
		if !replacesQueued {
			m.Queued = 0
		}
		return false
	}

	// A newer tick replaces the tick that was queued. Record the older ticks as missed now, and not
	// only when the run starts. Otherwise a job that never gets its turn would show no missed tick,
	// and would look healthy.
	if replacesQueued {
		m.recordNotRun(Missed, m.Next, count-1)
		m.setLast(m.plan, tick.Add(-time.Nanosecond))
	}
	if replacesQueued || now.Sub(tick) >= m.queueClient.showAfter {
		m.markQueued(tick)
	}
	if m.plan.MaxLate > 0 {
		m.queueClient.askAgainBy(now, tick.Add(m.plan.MaxLate+time.Millisecond))
	}
	return true
}

// requeueIfLate is called between the save of a prepared run and its start. A slow save, as in an
// outage, makes the run late, and a late run must not overtake other jobs' runs of earlier ticks.
// If there are such runs, or one was dropped, requeueIfLate removes the run, makes its tick due again, and returns
// true. Like dropIfLate, it never does so twice in a row, because on a slow server no run would
// ever start.
func (m *stateMachine) requeueIfLate(now time.Time) bool {
	run, tick := m.Run, m.Last
	isLastTick := !run.Manual && !m.plan.kind.RunsAtTakeOver && run.Tick == milliOf(tick)
	if !isLastTick || run.Attempts > 1 || m.Paused || m.droppedAfterSave {
		return false
	}
	if m.queueClient.mayAskForSlot(now, tick) && !m.followsDroppedTick(tick) {
		return false
	}

	m.droppedAfterSave = true
	// The run's attemptReport, which says "not started", stays in m.unsaved until this change is
	// saved. If the save fails, the next holder needs it to learn that the run never started.
	m.dropRun(run)
	m.setLast(m.plan, tick.Add(-time.Nanosecond))
	m.markQueued(tick)
	return true
}

// markQueued records in the state, for the status, that the due tick is waiting in the queue.
func (m *stateMachine) markQueued(tick time.Time) {
	if !m.isQueued() {
		if !m.runsFunctions { // a set may queue thousands
			m.log.Info("run is queued behind other runs of its crontab", "tick", m.format(tick))
		}
		m.Queued = milliOf(m.Next)
		m.changed = true
	}
}

// missQueuedTicks records the due ticks as missed if the job is waiting in the queue, and reports
// whether there were any. That includes a tick that is held during a pause.
func (m *stateMachine) missQueuedTicks(now time.Time) bool {
	ticks := m.queuedTicks(now)
	if ticks.Count > 0 {
		m.recordNotRun(Missed, ticks.First, ticks.Count)
		m.setLast(m.plan, ticks.Last)
	}
	return ticks.Count > 0 || m.missHeldTick()
}

// queuedTicks returns the due ticks if the job is waiting in the queue.
func (m *stateMachine) queuedTicks(now time.Time) TickRange {
	if waits := m.isQueued() || m.queueClient.isWaiting(); !waits || !isDue(m.Next, now) {
		return TickRange{}
	}
	return ticksIn(m.plan.schedule, m.handledUntil(), now)
}

// queuedCause returns the Error of a series of missed ticks whose newest tick waited in the queue.
// It says nothing about the older ticks, because they may have been missed in a downtime.
func queuedCause(ticks int64) string {
	if ticks > 1 {
		return "the newest was queued behind other runs"
	}
	return "it was queued behind other runs"
}

// isQueued reports whether the state shows the due tick as waiting in the crontab's queue.
func (s *state) isQueued() bool { return s.Queued != 0 && s.Queued == milliOf(s.Next) }

// hasUnstartedRun reports whether state.Run is still waiting for its first attempt.
func (s *state) hasUnstartedRun() bool { return s.Run != nil && s.Run.Attempts == 0 }

// runsToAnnounce returns the runs that late runs of other jobs may have to wait for: this job's
// runs in progress, a tick whose start was put off, and its next run. A run that an earlier holder
// has left in progress is included if this holder may rerun it. So is the run of a job that is not
// frequent, because the report may say that it never started, and later ticks may depend on it.
func (m *stateMachine) runsToAnnounce(now time.Time) []cronline.AnnouncedRun {
	var runs []cronline.AnnouncedRun
	for _, run := range m.runsInProgress() {
		switch {
		case !m.awaitsReport():
			runs = append(runs, cronline.AnnouncedRun{Tick: run.dueAt(), Started: run.started()})
		case !m.Paused && (m.plan.Rerun || !m.plan.kind.RunsAtTakeOver && !m.isFrequent(run.Tick.time())):
			runs = append(runs, cronline.AnnouncedRun{Tick: run.dueAt()})
		}
	}
	if m.hasUnstartedRun() && !m.Run.Manual && !isDue(m.Next, now) {
		runs = append(runs, cronline.AnnouncedRun{Tick: m.Run.Tick.time()})
	}
	return append(runs, m.nextRunToAnnounce(now)...)
}

// nextRunToAnnounce returns the job's next run: for the latest due tick, or else for the next tick. If the job has
// dropped its last tick, that tick comes first.
func (m *stateMachine) nextRunToAnnounce(now time.Time) (runs []cronline.AnnouncedRun) {
	if len(m.Results) > 0 && m.Results[0].Dropped.time().After(m.Last) {
		runs = append(runs, cronline.AnnouncedRun{Tick: m.Last, Dropped: m.Results[0].Dropped.time()})
	}
	if m.Next.IsZero() {
		return runs
	}
	if count, latest := ticksBetween(m.plan.schedule, m.handledUntil(), now); count > 0 {
		return append(runs, cronline.AnnouncedRun{Tick: latest})
	}
	return append(runs, cronline.AnnouncedRun{Tick: m.Next})
}
