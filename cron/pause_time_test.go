package cron

import (
	"testing"
	"time"
)

func TestStatusHasTheTimesOfTheLastPause(t *testing.T) {
	start := at("2027-01-01T00:00:00Z")
	m := newTestStateMachine(t, Job{Schedule: "@daily"}, start)
	for minute, a := range []action{actionResume, actionPause, actionPause, actionResume, actionResume} {
		m.handleRequest(start.Add(time.Duration(minute)*time.Minute), newRequest(a))
	}
	if s := m.status(); s.PausedAt.Sub(start) != time.Minute || s.ResumedAt.Sub(start) != 3*time.Minute {
		t.Errorf("paused at %v and resumed at %v, want minutes 1 and 3", s.PausedAt, s.ResumedAt)
	}
}

func TestPauseOfTheCrontabHasItsOwnTimes(t *testing.T) {
	start := at("2027-01-01T00:00:00Z")
	minute := func(n time.Duration) time.Time { return start.Add(n * time.Minute) }
	m := newTestStateMachine(t, Job{Schedule: "@daily"}, start)

	m.followCrontabPause(start, true)
	if s := m.status(); !s.Paused || !s.PausedAt.IsZero() || !s.CrontabPausedAt.IsZero() {
		t.Errorf("a job that joins a paused crontab has the status %+v", s)
	}

	m.followCrontabPause(minute(1), false)
	m.followCrontabPause(minute(2), true)
	m.handleRequest(minute(3), newRequest(actionPause))
	m.followCrontabPause(minute(4), false)
	if s := m.status(); !s.CrontabPausedAt.Equal(minute(2)) || !s.PausedAt.Equal(minute(3)) || !s.CrontabResumedAt.Equal(minute(4)) || !s.ResumedAt.IsZero() {
		t.Errorf("the status is %+v", s)
	}
}
