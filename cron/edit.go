package cron

import (
	"cmp"
	"time"

	"highlander/internal/base/safeerr"
	"highlander/internal/crontab/cronline"
)

// This file decides with which tick a job continues when its schedule or zone has changed.

const (
	// maxZoneShift is more than the largest difference between the clocks of two zones.
	maxZoneShift = 27 * time.Hour

	// shortestDay is the least time between two daily ticks, on a day that skips daylight saving hours.
	shortestDay = 22 * time.Hour
)

// adoptSchedule stores the job's configured schedule in the state, if the state has another schedule or zone.
//
// If only the zone has changed, a daily or rarer tick keeps its local date. Otherwise the new schedule applies from
// the time of the edit, and the ticks that were due are missed, unless the new schedule has the same.
func (m *stateMachine) adoptSchedule(now time.Time) {
	if !m.scheduleChanged() {
		return
	}
	m.EditedAt, m.changed = milliOf(now), true

	first := m.nextTickInZoneOf(m.plan)
	if first == 0 {
		m.missHeldTick()
	}
	if m.NotBefore = first; first != 0 {
		tick := m.NotBefore.time()
		m.log.Info("job has a new zone; its next tick keeps its date", "old_zone", m.Zone, "tick", m.format(tick))
		m.Last = earliestOf(m.Last, tick.Add(-time.Nanosecond)) // Last may be the time of a deploy, and not a tick
		m.setSchedule(m.plan)
		return
	}

	if m.Schedule == (cronline.InvalidSchedule{}).String() { // the job has never had a schedule, and catches up
		m.setSchedule(m.plan)
		return
	}

	m.log.Info("job has a new schedule; not catching up", "old", m.Schedule, "old_zone", m.Zone)
	from := earliestOf(cmp.Or(m.listedBefore, now), now)
	if isDue(m.Next, now) {
		overdue := m.overdueTicks(now)
		if before := m.Next.Add(-time.Nanosecond); ticksIn(m.plan.schedule, before, now) == overdue {
			m.Last = latestOf(m.Last, before)
			m.setSchedule(m.plan)
			return
		}
		m.recordNotRun(Missed, overdue.First, overdue.Count)
		from = latestOf(from, overdue.Last)
	}
	m.Last = latestOf(m.Last, from)
	m.setSchedule(m.plan)
	m.skipToLatestTick(now)
}

// overdueTicks returns the ticks of the stored schedule from s.Next, which is due, until now. If that schedule cannot
// be rebuilt from its text, as a custom one cannot, it returns only s.Next.
func (s *state) overdueTicks(now time.Time) TickRange {
	zone, _ := LoadZone(s.Zone) // the check of the first tick catches a wrong zone
	if schedule, err := Parse(s.Schedule, zone); err == nil {
		if ticks := ticksIn(schedule, s.Next.Add(-time.Nanosecond), now); ticks.First.Equal(s.Next) {
			return ticks
		}
	}
	return TickRange{First: s.Next.UTC(), Last: s.Next.UTC(), Count: 1}
}

func (m *stateMachine) scheduleChanged() bool {
	if m.Digest != m.plan.digest {
		return true
	}
	// A custom schedule can change while its text, and so its digest, stays the same. So also
	// compare the saved next tick with the tick that the schedule gives now.
	return m.plan.Custom != nil && !m.Paused && !m.Next.Equal(nextTick(m.plan.schedule, m.handledUntil()))
}

// skipToLatestTick leaves only the latest tick due, and does not record the others. It is for the time in which a job,
// or its schedule, may not have existed yet: see [cronline.Spec.ListedBefore].
func (m *stateMachine) skipToLatestTick(now time.Time) {
	if count, latest := ticksBetween(m.plan.schedule, m.handledUntil(), now); count > 1 {
		m.setLast(m.plan, latest.Add(-time.Nanosecond))
	}
}

// nextTickInZoneOf returns the tick of p that has the same local date as the next tick of s. It returns zero unless
// p differs from s only in its zone, and has at most one tick a day.
func (s *state) nextTickInZoneOf(p *plan) unixMilli {
	isOtherZone := s.Zone != safeerr.Line(p.Zone.String(), maxZoneLen)
	if !isOtherZone || s.Digest != cronline.Digest(p.text, s.Zone) {
		return 0
	}

	// A zone that cannot be loaded by its name, such as a time.FixedZone, counts as equal to the new zone. The
	// search below then still finds the right tick, except for a daily tick that moves by more than half a day.
	before := *p
	if zone, err := LoadZone(s.Zone); err == nil {
		before.Zone = zone
		_ = before.setSchedule() // p has the same text, and is valid
	}
	next := s.Next
	if s.Paused {
		next = nextTick(before.schedule, s.handledUntil())
	}
	if next.IsZero() {
		return 0
	}

	target := next
	if _, ignoresZone := p.schedule.(interval); !ignoresZone {
		_, oldOffset := next.In(before.Zone).Zone()
		_, newOffset := next.In(p.Zone).Zone()
		target = next.Add(time.Duration(oldOffset-newOffset) * time.Second)
	}
	return nearestDailyTick(p.schedule, target)
}

// nearestDailyTick returns the tick of s that is nearest to target. It returns zero if there is no tick around target,
// or more than one a day.
func nearestDailyTick(s Schedule, target time.Time) (nearest unixMilli) {
	var previous time.Time
	for tick := nextTick(s, target.Add(-maxZoneShift)); isDue(tick, target.Add(maxZoneShift)); tick = nextTick(s, tick) {
		if tick.Sub(previous) < shortestDay {
			return 0
		}
		if previous = tick; tick.Sub(target).Abs() < nearest.time().Sub(target).Abs() {
			nearest = milliOf(tick)
		}
	}
	return nearest
}

// handledUntil returns the time after which the ticks of the schedule become due.
func (s *state) handledUntil() time.Time {
	return latestOf(s.Last, s.NotBefore.time().Add(-time.Nanosecond))
}

func latestOf(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func earliestOf(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
