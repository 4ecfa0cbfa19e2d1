package cron

import (
	"testing"
	"time"
)

func TestEditOfWhatDecidesOnSkippedTicksIsRecorded(t *testing.T) {
	for name, test := range map[string]struct {
		job    Job
		isEdit bool
	}{
		"a restart":  {Job{}, false},
		"retries":    {Job{Retries: 1}, false},
		"a schedule": {Job{Schedule: "@daily"}, true},
		"a time-out": {Job{Timeout: time.Minute}, true},
		"overlap":    {Job{Overlap: true}, true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				stop := w.serve("a", Job{})
				w.until("1h30m")
				stop()
				w.serve("b", test.job)
				w.until("2h30m")

				var want time.Time
				if test.isEdit {
					want = w.begin.Add(90 * time.Minute)
				}
				if got := w.status().EditedAt; !got.Equal(want) {
					w.t.Errorf("edited at %v, want %v", got, want)
				}
			})
		})
	}
}

func TestEditOfACommandIsRecordedUnderItsNewID(t *testing.T) {
	now := at("2027-01-01T00:00:00Z")
	former, m := newTestStateMachine(t, Job{Schedule: "@hourly"}, now), newTestStateMachine(t, Job{Schedule: "@hourly"}, now)
	former.Origin.Source.Command, m.Origin.Source.Command = "report", "report --fast"
	former.noteEdit(now)

	m.inherit(former.state)
	m.noteEdit(now)
	if before, after := former.status().EditedAt, m.status().EditedAt; !before.IsZero() || !after.Equal(now) {
		t.Errorf("edited at %v, and then at %v", before, after)
	}
}
