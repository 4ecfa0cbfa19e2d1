package cron

import (
	"testing"
	"time"

	"highlander/internal/crontab/cronline"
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

	m.followPauses(start, cronline.Pause{IsOn: true})
	if s := m.status(); !s.Paused || !s.PausedAt.IsZero() || !s.CrontabPausedAt.IsZero() {
		t.Errorf("a job that joins a paused crontab has the status %+v", s)
	}

	m.followPauses(minute(1), cronline.Pause{})
	m.followPauses(minute(2), cronline.Pause{IsOn: true})
	m.handleRequest(minute(3), newRequest(actionPause))
	m.followPauses(minute(4), cronline.Pause{})
	if s := m.status(); !s.CrontabPausedAt.Equal(minute(2)) || !s.PausedAt.Equal(minute(3)) || !s.CrontabResumedAt.Equal(minute(4)) || !s.ResumedAt.IsZero() {
		t.Errorf("the status is %+v", s)
	}
}

func TestTimedPauseEndsByItselfUnlessItIsReplaced(t *testing.T) {
	inWorld(t, func(w *world) {
		stop := w.serve("a", Job{})
		w.serve("b", Job{})
		must(w.t, w.client.PauseUntil(w.t.Context(), "job", w.begin.Add(150*time.Minute+time.Second)))
		must(w.t, w.client.Trigger(w.t.Context(), "job"))
		stop()
		w.until("2h30m")
		want := TickRange{First: w.begin.Add(time.Hour).UTC(), Last: w.begin.Add(2 * time.Hour).UTC(), Count: 2}
		if s := w.status(); time.Until(s.PausedUntil) != time.Second || s.PausedTicksAt(time.Now()) != want {
			w.t.Errorf("during the pause, the status is %+v", s)
		}
		w.until("2h30m1s")
		if s := w.status(); s.Paused || !s.PausedUntil.IsZero() || s.PausedTicks != want {
			w.t.Errorf("after the pause, the status is %+v", s)
		}

		w.until("3h10m")
		must(w.t, w.client.PauseUntil(w.t.Context(), "job", w.begin.Add(210*time.Minute)))
		must(w.t, w.client.Pause(w.t.Context(), "job"))
		w.until("4h10m")
		must(w.t, w.client.PauseUntil(w.t.Context(), "job", w.begin.Add(210*time.Minute)))
		w.until("5h")
		w.expect("a 00:00, b 03:00, b 05:00", "00:00 succeeded, 03:00 succeeded, 05:00 succeeded")
	})
}

func TestEndOfAPauseIsVoidAfterAnOldHolderHasChangedThePause(t *testing.T) {
	for name, change := range map[string]func(*state){
		"a request":              func(s *state) { s.Replies = append([]reply{{Key: "BBBBBBBB"}}, s.Replies...) },
		"an edit":                func(s *state) { s.Paused = false },
		"an edit during a pause": func(s *state) { s.ByCrontab = true },
	} {
		start := at("2027-01-01T00:00:00Z")
		m := newTestStateMachine(t, Job{Schedule: "@daily"}, start)
		m.handleRequest(start, request{action: actionPause, key: "AAAAAAAA", at: milliOf(start.Add(time.Hour))})
		change(m.state)

		data, err := m.encode()
		must(t, err)
		if s, err := DecodeStatus(data); err != nil || !s.PausedUntil.IsZero() {
			t.Errorf("after %s, the status is %+v, %v", name, s, err)
		}
	}
}
