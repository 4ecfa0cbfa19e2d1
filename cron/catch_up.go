package cron

import (
	"time"
)

// A command takes its period from the clock, as in "mv app.log app-$(date +%F).log". If it caught up
// after midnight, it would do the next day's work, and the next run would overwrite the result. So
// by default a command catches up only on the day of its tick.

// frequentInterval exempts a job from that rule if its next tick follows this soon. The date does
// not identify the period of such a job, and a downtime at midnight is no worse than any other.
const frequentInterval = time.Hour

const dayOverCause = "no node could start it on its own day; a run now sees today's date"

// unknownCause is for a tick from before stateMachine.catchUpFrom.
const unknownCause = "the default state folder has no run of it; it may have run elsewhere"

// isTooLate reports whether the run for tick must not start at now.
func (m *stateMachine) isTooLate(tick, now time.Time) bool {
	exceedsMaxLate := m.plan.MaxLate > 0 && now.Sub(tick) > m.plan.MaxLate
	return exceedsMaxLate || tick.Before(m.catchUpFrom) || m.isDayOver(tick, now)
}

// isDayOver reports whether a command misses tick because its day is over. A tick that has entered
// the crontab's queue in time may wait there for longer.
func (m *stateMachine) isDayOver(tick, now time.Time) bool {
	if m.dateZone == nil || m.plan.MaxLate > 0 || m.plan.kind.RunsAtTakeOver || tick.Equal(m.queuedTick) {
		return false
	}
	isFrequent := isDue(nextTick(m.plan.schedule, tick), tick.Add(frequentInterval))
	return !isFrequent && now.In(m.dateZone).Format(time.DateOnly) > tick.In(m.dateZone).Format(time.DateOnly)
}

// missDay records count ticks, from first on, as missed because the day of the last is over. Nobody
// has asked for that limit, so the miss raises the alarm like a failed run.
func (m *stateMachine) missDay(now, first time.Time, count int64) {
	series := entry{Tick: milliOf(first), Ticks: count, Outcome: Missed, Error: dayOverCause}
	m.record(series)
	m.notRun = append(m.notRun, series)
	m.ended = append(m.ended, runEnd{Tick: first, Time: now, Node: m.node, Error: series.describeFailure()})
}
