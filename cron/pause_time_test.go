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
