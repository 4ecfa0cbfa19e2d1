package cron

import (
	"time"

	"highlander/internal/base/safeerr"
)

// A command takes its period from the clock, as in "mv app.log app-$(date +%F).log". If it caught up
// after midnight, it would do the next day's work, and the next run would overwrite the result. So
// by default a command catches up only on the day of its tick.
//
// A later line may depend on a line that was dropped for that reason, as a purge at 00:00 depends on a
// backup at 23:59. Cron would run neither after a downtime over both. So by default a command does not
// catch up either if its crontab has dropped a tick of an earlier day in the same downtime.

// frequentInterval exempts a job from the first rule if its next tick follows this soon. The date does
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
	return m.hasDefaultLimits() && m.isOfAnEarlierDay(tick, now)
}

func (m *stateMachine) isOfAnEarlierDay(tick, now time.Time) bool {
	if m.dateZone == nil || tick.Equal(m.queuedTick) || m.isFrequent(tick) {
		return false
	}
	return now.In(m.dateZone).Format(time.DateOnly) > tick.In(m.dateZone).Format(time.DateOnly)
}

// hasDefaultLimits reports whether the job is a command with ticks, for which nobody has said how late it may start.
func (m *stateMachine) hasDefaultLimits() bool {
	return m.dateZone != nil && m.plan.MaxLate == 0 && !m.plan.kind.RunsAtTakeOver
}

func (m *stateMachine) isFrequent(tick time.Time) bool {
	return isDue(nextTick(m.plan.schedule, tick), tick.Add(frequentInterval))
}

func (m *stateMachine) followsDroppedTick(tick time.Time) bool {
	return m.hasDefaultLimits() && m.queueClient.queue.DroppedBefore(tick) != ""
}

// noteDrop marks the newest result, which says that tick was too late, so that the later ticks of the same downtime
// do not catch up. The mark is saved, because the crontab may move before those ticks are decided.
//
// A tick that only MaxLate has dropped is not marked. Otherwise a reminder with a limit of a few seconds would cost its
// crontab the late runs of an ordinary take-over.
func (m *stateMachine) noteDrop(now, tick time.Time) {
	if m.isOfAnEarlierDay(tick, now) && len(m.Results) > 0 {
		m.Results[0].Dropped = milliOf(now)
	}
}

// missAfterDrop records count ticks, from first to latest, as missed because they follow a dropped tick. A frequent job
// raises no alarm, because its next tick is near.
func (m *stateMachine) missAfterDrop(now, first, latest time.Time, count int64) {
	earlier := safeerr.Line(m.queueClient.queue.DroppedBefore(latest), maxNodeLen)
	cause := earlier + " has missed an earlier tick in the same downtime; run that first if this line depends on it"
	if !m.isFrequent(latest) {
		m.missWithAlarm(now, first, count, cause)
		return
	}
	series := entry{Tick: milliOf(first), Ticks: count, Outcome: Missed, Error: cause, Acknowledged: count}
	m.record(series)
	m.notRun = append(m.notRun, series)
}

// missWithAlarm records count ticks, from first on, as missed because of a default. Nobody has asked for that limit,
// so the miss raises the alarm like a failed run.
func (m *stateMachine) missWithAlarm(now, first time.Time, count int64, cause string) {
	series := entry{Tick: milliOf(first), Ticks: count, Outcome: Missed, Error: cause}
	m.record(series)
	m.notRun = append(m.notRun, series)
	m.ended = append(m.ended, runEnd{Tick: first, Time: now, Node: m.node, Error: series.describeFailure()})
}
