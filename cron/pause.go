package cron

import (
	"time"

	"highlander/internal/crontab/cronline"
)

// A job is paused by an operator's request for it, or together with its crontab. Its state.Last
// stands still meanwhile, so the ticks of the pause are those after Last.

// TickRange describes consecutive ticks of a schedule.
type TickRange struct {
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
	Count int64     `json:"count"`
}

// storedRange is the stored form of a [TickRange].
type storedRange struct {
	First unixMilli `json:"t"`
	Last  unixMilli `json:"u"`
	Count int64     `json:"c"`
}

// ticksIn returns the ticks in the interval (after, until].
func ticksIn(s Schedule, after, until time.Time) TickRange {
	count, last := ticksBetween(s, after, until)
	return TickRange{First: nextTick(s, after).UTC(), Last: last.UTC(), Count: count}
}

// PausedTicksAt returns the ticks that have fallen into the job's current pause by now. If there are
// none, or the schedule is custom, it returns PausedTicks.
func (s Status) PausedTicksAt(now time.Time) TickRange {
	if !s.Paused {
		return s.PausedTicks
	}
	zone, zoneErr := LoadZone(s.Zone)
	schedule, err := Parse(s.Schedule, zone)
	if zoneErr != nil || err != nil || !isDue(nextTick(schedule, s.Last), now) {
		return s.PausedTicks
	}
	return ticksIn(schedule, s.Last, now)
}

// pause pauses the job for an operator until end, or until a resume if end is zero. It replaces any
// earlier pause.
func (m *stateMachine) pause(now time.Time, end unixMilli) {
	if !m.Paused || m.ByCrontab {
		m.PausedAt = milliOf(now)
	}
	m.beginPause(now, false)
	if end != 0 {
		m.PausedUntil = max(end, milliOf(now))
	}
}

func (m *stateMachine) beginPause(now time.Time, byCrontab bool) {
	if m.runsFunctions {
		m.holdQueuedTick(now)
	} else {
		m.missQueuedTicks(now) // queued ticks were due before the pause, so they count as missed
	}
	m.Paused, m.ByCrontab, m.PausedUntil, m.changed = true, byCrontab, 0, true
	m.setLast(m.plan, m.Last)
}

// holdQueuedTick keeps the queued tick of a set's job due during a pause. An operator who pauses a set for a moment
// would otherwise cost thousands of jobs their tick. A command is not held, because it takes its period from the clock.
func (m *stateMachine) holdQueuedTick(now time.Time) {
	if ticks := m.queuedTicks(now); ticks.Count > 0 {
		m.recordNotRun(Missed, ticks.First, ticks.Count-1)
		m.Last, m.Held = ticks.Last.Add(-time.Nanosecond), true
	}
}

// missHeldTick records the tick of holdQueuedTick as missed, and reports whether there was one.
func (m *stateMachine) missHeldTick() bool {
	if !m.Held {
		return false
	}
	tick := m.heldTick()
	m.recordNotRun(Missed, tick, 1)
	m.Last, m.Held = tick, false
	return true
}

func (s *state) heldTick() time.Time { return s.handledUntil().Add(time.Nanosecond) }

// endPause ends the pause as of the given time. The ticks up to then do not run, except for a held tick that no other
// has followed.
func (m *stateMachine) endPause(at time.Time) {
	if m.Held && isDue(nextTick(m.plan.schedule, m.heldTick()), at) {
		m.missHeldTick()
	}
	last, isHeld := m.Last, m.Held
	m.Held = false
	if ticks := ticksIn(m.plan.schedule, m.handledUntil(), at); ticks.Count > 0 && !isHeld {
		m.log.Info("ticks fell into a pause, and do not run", "tick", m.format(ticks.First), "ticks", ticks.Count)
		m.count(countPaused, ticks.Count)
		m.PausedTicks = storedRange{milliOf(ticks.First), milliOf(ticks.Last), ticks.Count}
		last = ticks.Last
	}
	m.Paused, m.ByCrontab, m.PausedUntil, m.PauseReply, m.changed = false, false, 0, "", true
	m.setLast(m.plan, last)
}

// followPauses pauses and resumes the job together with its crontab, and ends a pause whose time is
// over. A job that an operator has paused individually stays paused when its crontab is resumed. A
// pause with an end ends as of that time, even if the job had no holder then, so a later tick can
// catch up.
//
// Known limit: while a job's last run is draining on the crontab's previous node, the job has no
// holder that sees the crontab's pause. If the whole pause falls into that time, the job may
// afterwards catch up on a tick that was due during the pause.
func (m *stateMachine) followPauses(now time.Time, crontab cronline.Pause) {
	// Record the time of a pause or resume only if it happens while this holder is serving the job.
	// A pause that the holder finds at its start began at an unknown time.
	if m.knowsCrontab && crontab.IsOn != m.crontabPaused {
		m.noteCrontabPause(now, crontab)
	}
	m.crontabPaused, m.knowsCrontab = crontab.IsOn, true

	isOwnPause := m.Paused && !m.ByCrontab && !isDue(m.PausedUntil.time(), now)
	switch end := latestOf(m.PausedUntil.time(), crontab.Until); {
	case isOwnPause, crontab.IsOn && m.ByCrontab:
	case crontab.IsOn:
		m.beginPause(now, true)
	case m.Paused && end.IsZero():
		m.endPause(now)
	case m.Paused:
		m.endPause(end.Add(-time.Nanosecond))
	}
}

// noteCrontabPause records when an operator has paused or resumed the job's crontab.
func (m *stateMachine) noteCrontabPause(now time.Time, crontab cronline.Pause) {
	switch {
	case crontab.IsOn:
		m.CrontabPausedAt = milliOf(now)
	case crontab.Until.IsZero():
		m.CrontabResumedAt = milliOf(now)
	}
	m.changed = true
}

// followsCrontab reports whether the state already reflects the pause of the job's crontab: the job
// is paused if the crontab is paused, and ByCrontab is clear if the crontab is not paused.
func (s *state) followsCrontab(paused bool) bool {
	if paused {
		return s.Paused
	}
	return !s.ByCrontab
}
