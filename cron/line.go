package cron

import (
	"context"
	"time"

	"highlander/internal/crontab/cronline"
)

// This file has the job's side of [cronline.Line], the interface through which a crontab controls
// each of its jobs.

// lineOf returns the connection to the crontab that has passed ctx to Scheduler.Serve, or a
// standalone if the job belongs to no crontab.
func lineOf(ctx context.Context) cronline.Line[Job] {
	if line, ok := cronline.LineOf[Job](ctx); ok {
		return line
	}
	return standalone{lifetime: ctx}
}

// standalone is the [cronline.Line] of a job that belongs to no crontab. It permits everything, and
// never changes the job.
type standalone struct{ lifetime context.Context }

func (standalone) Pin() bool                                   { return true }
func (standalone) Unpin()                                      {}
func (standalone) Spec() cronline.Spec[Job]                    { return cronline.Spec[Job]{} }
func (standalone) Joined(*cronline.Join)                       {}
func (standalone) Enter() bool                                 { return true }
func (standalone) Leave(bool)                                  {}
func (standalone) AttemptFailed()                              {}
func (standalone) Announce([]cronline.AnnouncedRun, bool)      {}
func (standalone) DelayForEarlierRuns(time.Time) time.Duration { return 0 }
func (standalone) TakeSlot(time.Time) cronline.Slot            { return freeSlot{} }
func (standalone) Changed() <-chan struct{}                    { return nil }
func (s standalone) Lifetime() context.Context                 { return s.lifetime }

// followLine brings the job up to date with its crontab: the job's settings, its position in the
// file, its starting point if it has just been added, and the pause of the whole crontab.
func (h *holder) followLine(now time.Time) {
	spec := h.line.Spec()
	before := h.plan
	h.plan = h.planFor(spec)

	if h.Origin != spec.Origin {
		h.Origin = spec.Origin
		h.changed = true
	}
	if spec.Join != nil && spec.Join != h.joined {
		h.join(spec.Join)
		h.joined = spec.Join
		if failing := spec.Join.Failing; failing != nil {
			h.control.InheritFailures(*failing)
		}
	}
	if h.plan != before {
		h.adoptSchedule(now)
		h.takeOverRunPending = h.takeOverRunPending && h.plan.kind.RunsAtTakeOver
	}
	h.followCrontabPause(now, spec.Paused)
}

// followCrontabPause pauses and resumes the job together with its crontab. A job that an operator
// has paused individually stays paused.
//
// Known limit: if the job's last run is draining on another node during the whole pause, the job
// never sees the pause, and may catch up on a tick from that time.
func (m *stateMachine) followCrontabPause(now time.Time, paused bool) {
	// Record the time only for a change that this holder sees. A pause that it finds when it starts
	// began at an earlier, unknown time.
	if m.knowsCrontab && paused != m.crontabPaused {
		m.noteCrontabPause(now, paused)
	}
	m.crontabPaused, m.knowsCrontab = paused, true
	if !m.followsCrontab(paused) {
		m.setPaused(now, paused)
		m.ByCrontab = paused
		m.changed = true
	}
}

func (m *stateMachine) noteCrontabPause(now time.Time, paused bool) {
	if paused {
		m.CrontabPausedAt = milliOf(now)
	} else {
		m.CrontabResumedAt = milliOf(now)
	}
	m.changed = true
}

// followsCrontab reports whether the state already reflects the pause of the job's crontab: the job
// is paused if the crontab is paused, and otherwise is not paused on the crontab's account.
func (s *state) followsCrontab(paused bool) bool {
	if paused {
		return s.Paused
	}
	return !s.ByCrontab
}

// join applies the starting point of a job that was added to its crontab: the job takes only the
// ticks after j.After. If the job was in the crontab before, it does not catch up on the ticks of
// its absence, and does not continue old retries.
func (m *stateMachine) join(j *cronline.Join) {
	m.endRetries()
	if former, err := decodeState(j.Former); err == nil {
		m.inherit(former)
		m.LineKey = j.Key[:]
	}

	// A line that has only changed its id on this node does not repeat its @reboot run. A paused
	// job is the exception, because it may not have made that run yet.
	if j.Continues && !m.Paused {
		m.takeOverRunPending = false
	}
	if !j.Missed.IsZero() {
		m.recordNotRun(Missed, j.Missed, 1)
	}
	if j.After.After(m.Last) {
		m.Last = j.After
	}
	m.setSchedule(m.plan)
	m.changed = true
}

// inherit copies the history and the pause from the state that the job's crontab line had under its
// former id.
func (s *state) inherit(former *state) {
	s.Paused, s.Since, s.Counts, s.Results = former.Paused, former.Since, former.Counts, former.Results
	s.ByCrontab, s.PausedAt, s.ResumedAt = former.ByCrontab, former.PausedAt, former.ResumedAt
	s.CrontabPausedAt, s.CrontabResumedAt = former.CrontabPausedAt, former.CrontabResumedAt
	s.LastSuccess, s.AcknowledgedAt, s.Output = former.LastSuccess, former.AcknowledgedAt, former.Output
	// A client resends its request to the new id, and the replies keep it from being applied twice.
	s.Replies = former.Replies
	for i := range s.Results {
		// The holder of the new id will never learn when these background processes end.
		if e := &s.Results[i]; e.Background == BackgroundRunning {
			e.Background = ""
		}
	}
}
