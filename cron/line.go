package cron

import (
	"context"
	"fmt"
	"slices"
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
func (standalone) CheckNode(time.Time) bool                    { return true }
func (standalone) AttemptFailed()                              {}
func (standalone) Announce([]cronline.AnnouncedRun, bool)      {}
func (standalone) DelayForEarlierRuns(time.Time) time.Duration { return 0 }
func (standalone) DroppedBefore(time.Time) string              { return "" }
func (standalone) TakeSlot(time.Time) cronline.Slot            { return freeSlot{} }
func (standalone) Changed() <-chan struct{}                    { return nil }
func (s standalone) Lifetime() context.Context                 { return s.lifetime }

// followLine brings the job up to date with its crontab: the job's settings, its origin in the
// file, the [cronline.Join] that it gets when it has just been added, and the pause of the whole
// crontab.
func (h *holder) followLine(now time.Time, spec cronline.Spec[Job]) {
	before := h.plan
	h.plan, h.dateZone, h.listedBefore = h.planFor(spec), spec.DateZone, spec.ListedBefore

	if h.Origin != spec.Origin {
		h.Origin = spec.Origin
		h.changed = true
	}
	if spec.Join != nil && spec.Join != h.joined {
		h.join(spec.Join)
		h.joined = spec.Join
		if !spec.ListedBefore.IsZero() {
			h.skipToLatestTick(now)
		}
		if failing := spec.Join.Failing; failing != nil {
			h.control.InheritFailures(*failing)
		}
	}
	if h.plan != before {
		h.adoptSchedule(now)
		h.takeOverRunPending = h.takeOverRunPending && h.plan.kind.RunsAtTakeOver
	}
	if spec.IsUnlisted {
		h.missQueuedTicks(now)
		h.endRetries()
	}
	h.noteEdit(now)
	h.followPauses(now, spec.Pause)
}

// noteEdit records when the job's settings have changed, so that status does not judge them by the
// ticks that earlier settings have skipped.
func (m *stateMachine) noteEdit(now time.Time) {
	settings := cronline.Digest(fmt.Sprint(m.plan.digest, m.plan.Timeout, m.plan.Overlap, m.Origin.Source.Command))
	if settings == m.Settings {
		return
	}
	if m.Settings != "" {
		m.EditedAt = milliOf(now)
	}
	m.Settings, m.changed = settings, true
}

// join updates the state of a job that was added to its crontab, or whose id is served again after
// it was forgotten. Only the ticks after j.After will run, and the job inherits the history in
// j.Former. If the job was served before, it does not catch up on the ticks of its absence, and
// does not continue old retries.
func (m *stateMachine) join(j *cronline.Join) {
	m.endRetries()
	m.missHeldTick()
	before := m.state
	if former, err := decodeState(j.Former); err == nil {
		before = former
		m.inherit(former)
		m.dropRunsStartedBy(former)
		m.LineKey = j.Key[:]
	}
	if before.Digest == m.plan.digest {
		m.NotBefore = before.NotBefore
	} else {
		m.NotBefore = before.nextTickInZoneOf(m.plan)
	}

	// If this node has served the job under another id until now, an @reboot job has already made
	// its run, and does not repeat it. A paused job is the exception, because it may not have made
	// that run yet.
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

// dropRunsStartedBy removes the open runs whose ticks the line has started under its former id. Such
// a run comes from a save that reached the server after the crontab had left this id. Its holder
// would report that it never started, which would make the tick due again.
func (m *stateMachine) dropRunsStartedBy(former *state) {
	others := slices.Clone(former.Results)
	for _, run := range former.openRuns() {
		others = append(others, *run)
	}
	for _, run := range m.openRuns() {
		isSameTick := func(e entry) bool { return e.Tick == run.Tick && e.Attempts > 0 && !e.Manual }
		if !run.Manual && slices.ContainsFunc(others, isSameTick) {
			m.dropRun(run)
		}
	}
}

// inherit copies the history and the pause from the state that the job's crontab line had under its
// former id.
func (s *state) inherit(former *state) {
	s.Paused, s.Since, s.Counts, s.Results = former.Paused, former.Since, former.Counts, former.Results
	s.ByCrontab, s.PausedAt, s.ResumedAt = former.ByCrontab, former.PausedAt, former.ResumedAt
	s.PausedUntil, s.PauseReply, s.PausedTicks = former.PausedUntil, former.PauseReply, former.PausedTicks
	s.CrontabPausedAt, s.CrontabResumedAt = former.CrontabPausedAt, former.CrontabResumedAt
	s.LastSuccess, s.AcknowledgedAt, s.Output = former.LastSuccess, former.AcknowledgedAt, former.Output
	s.Settings, s.EditedAt, s.RecoveredAt = former.Settings, former.EditedAt, former.RecoveredAt
	// Keep the replies, so that a request that was answered under the former id is not applied
	// again when the client resends it to the new id.
	s.Replies = former.Replies
	for i := range s.Results {
		// These background processes belong to the holder of the former id, so the holder of the
		// new id would never learn of their end, and would show them as running for ever.
		if e := &s.Results[i]; e.Background == BackgroundRunning {
			e.Background = ""
		}
	}
}
