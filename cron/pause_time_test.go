package cron

import (
	"testing"
	"time"
)

func TestStatusHasTheTimesOfTheLastPause(t *testing.T) {
	start := at("2027-01-01T00:00:00Z")
	l := newTestLedger(t, Job{Schedule: "@daily"}, start)
	for minute, a := range []action{actionResume, actionPause, actionPause, actionResume, actionResume} {
		l.handleRequest(start.Add(time.Duration(minute)*time.Minute), newRequest(a))
	}
	if s := l.status(); s.PausedAt.Sub(start) != time.Minute || s.ResumedAt.Sub(start) != 3*time.Minute {
		t.Errorf("paused at %v and resumed at %v, want minutes 1 and 3", s.PausedAt, s.ResumedAt)
	}
}

func TestPauseOfTheCrontabHasItsOwnTimes(t *testing.T) {
	start := at("2027-01-01T00:00:00Z")
	minute := func(n time.Duration) time.Time { return start.Add(n * time.Minute) }
	l := newTestLedger(t, Job{Schedule: "@daily"}, start)

	l.followCrontabPause(start, true)
	if s := l.status(); !s.Paused || !s.PausedAt.IsZero() || !s.CrontabPausedAt.IsZero() {
		t.Errorf("a job that joins a paused crontab has the status %+v", s)
	}

	l.followCrontabPause(minute(1), false)
	l.followCrontabPause(minute(2), true)
	l.handleRequest(minute(3), newRequest(actionPause))
	l.followCrontabPause(minute(4), false)
	if s := l.status(); !s.CrontabPausedAt.Equal(minute(2)) || !s.PausedAt.Equal(minute(3)) || !s.CrontabResumedAt.Equal(minute(4)) || !s.ResumedAt.IsZero() {
		t.Errorf("the status is %+v", s)
	}
}
