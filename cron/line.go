package cron

import (
	"context"
	"time"

	"highlander/internal/crontab/cronline"
)

// This file has the job's side of its connection to a crontab: see [cronline.Line].

// lineOf returns the line of the job that is served with ctx.
func lineOf(ctx context.Context) cronline.Line[Job] {
	if line, ok := cronline.LineOf[Job](ctx); ok {
		return line
	}
	return standalone{lifetime: ctx}
}

// standalone is the line of a job that belongs to no crontab.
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

// followLine applies what the crontab asks of the job.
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

// followCrontabPause pauses and resumes the job with its crontab, unless it has a pause of its own.
// A job that drains on another node for the whole pause never learns of it, and may catch up on a tick
// from that time.
func (m *stateMachine) followCrontabPause(now time.Time, paused bool) {
	if m.knowsCrontab && paused != m.crontabPaused { // a pause that the job finds at its start is older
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

// followsCrontab reports whether the state agrees with a crontab that is paused, or is not.
func (s *state) followsCrontab(paused bool) bool {
	if paused {
		return s.Paused
	}
	return !s.ByCrontab
}

// join makes the job take only the ticks after j.After. If the job has been in its crontab before,
// it catches up on neither the ticks nor the retries of that time.
func (m *stateMachine) join(j *cronline.Join) {
	m.endRetries()
	if former, err := decodeState(j.Former); err == nil {
		m.inherit(former)
		m.LineKey = j.Key[:]
	}

	if j.Continues && !m.Paused { // a paused job may still owe the run of this take-over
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

// inherit takes over the history and the pause that the job's line had under another id.
func (s *state) inherit(former *state) {
	s.Paused, s.Since, s.Counts, s.Results = former.Paused, former.Since, former.Counts, former.Results
	s.ByCrontab, s.PausedAt, s.ResumedAt = former.ByCrontab, former.PausedAt, former.ResumedAt
	s.CrontabPausedAt, s.CrontabResumedAt = former.CrontabPausedAt, former.CrontabResumedAt
	s.LastSuccess, s.AcknowledgedAt, s.Output = former.LastSuccess, former.AcknowledgedAt, former.Output
	s.Replies = former.Replies // a request follows the line to its new id, and must take effect once
	for i := range s.Results {
		if e := &s.Results[i]; e.Background == BackgroundRunning { // their end is not reported here
			e.Background = ""
		}
	}
}
