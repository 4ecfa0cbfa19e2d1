package cron

import (
	"testing"
	"time"
)

func TestSlowSaveDoesNotCarryACommandIntoTheNextDay(t *testing.T) {
	tick := at("2027-01-01T23:59:00Z")
	m := newTestStateMachine(t, Job{Schedule: "59 23 * * *"}, tick.Add(-time.Minute))
	m.dateZone = time.UTC
	m.advance(tick)
	if m.dropIfLate(tick.Add(59*time.Second)) || !m.dropIfLate(tick.Add(time.Minute)) || m.Run != nil || len(m.ended) != 1 {
		t.Errorf("%d failures are reported, and the status is %+v", len(m.ended), m.status())
	}
}

func TestFrequentCommandCatchesUpOverMidnight(t *testing.T) {
	midnight := at("2027-01-02T00:00:00Z")
	for _, schedule := range []string{"* * * * *", "@every 5s", "@every 7s", "2-59/5 * * * *", "30 * * * *"} {
		m := newTestStateMachine(t, Job{Schedule: schedule}, midnight.Add(-time.Hour))
		m.dateZone = time.UTC
		m.advance(midnight)
		if !m.hasPreparedAttempt() || m.dropIfLate(midnight) || len(m.ended) > 0 {
			t.Errorf("%s: the status is %+v", schedule, m.status())
		}
	}
}

// droppingQueue is the queue of a crontab in which another job drops an earlier tick.
type droppingQueue struct {
	standalone
	dropped string
}

func (q *droppingQueue) DroppedBefore(time.Time) string { return q.dropped }

func TestRunIsMissedIfAnEarlierTickIsDroppedDuringItsSave(t *testing.T) {
	tick, queue := at("2027-01-02T00:00:00Z"), new(droppingQueue)
	m := newTestStateMachine(t, Job{Schedule: "@daily"}, tick.Add(-time.Minute))
	m.dateZone, m.queueClient.queue = time.UTC, queue
	m.advance(tick)

	queue.dropped = "backup"
	saved := tick.Add(5 * time.Second)
	if m.dropIfLate(saved) || m.requeueIfLate(saved) {
		m.advance(saved)
	}
	if m.Run != nil || len(m.ended) != 1 {
		t.Errorf("%d failures are reported, and the status is %+v", len(m.ended), m.status())
	}
}
