package jobset

import (
	"testing"
	"time"

	"highlander/cron"
)

// command returns a line whose command reads the date in UTC.
func command(id, schedule string, takes time.Duration) Job {
	job := hourly(id, takes)
	job.Schedule, job.DateZone = schedule, time.UTC
	return job
}

func TestCommandCatchesUpOnlyOnTheDayOfItsTick(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const late = "59 23 * * *"
		east, west, patient, function := command("east", late, 0), command("west", "59 22 * * *", 0), command("patient", late, 0), command("function", late, 0)
		east.DateZone = time.FixedZone("east", 3600)
		west.Zone = time.FixedZone("west", -3600)
		patient.MaxLate, function.DateZone = time.Hour, nil
		lines := []Job{command("rotate", late, 0), command("hourly", "59 * * * *", 0), east, west, patient, function}

		w.until("23h57m")
		w.serve("a", lines...).stop()
		w.until("24h1m")
		w.serve("b", lines...)
		w.expectStarts("east@23:59/b function@23:59/b hourly@23:59/b patient@23:59/b")

		tick := w.begin.Add(24*time.Hour - time.Minute)
		expectFailures := func(want int) {
			t.Helper()
			report, err := w.operator.Inspect(t.Context())
			must(t, err)
			for _, id := range report.IDs {
				if f := id.Failure; id.ID == "shop/rotate" && (f == nil || f.InRow != want || !f.Tick.Equal(tick)) {
					t.Errorf("the last failure is %+v, want %d in a row", f, want)
				}
			}
		}
		if s := w.status("shop/rotate"); s.Counts != (cron.Counts{Missed: 1}) || s.Results[0].Error == "" {
			t.Errorf("the status is %+v", s)
		}
		expectFailures(1)
		must(t, w.client.TriggerTick(t.Context(), "shop/rotate", tick))
		w.until("24h2m")
		expectFailures(0)
	})
}

func TestQueuedCommandStartsAfterMidnight(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.maxRuns = 1
		lines := []Job{
			command("first", "50 23 * * *", 15*time.Minute), command("second", "51 23 * * *", 15*time.Minute), command("third", "52 23 * * *", 0),
		}
		w.until("23h49m")
		a := w.serve("a", lines...)
		w.until("24h10m")
		w.serve("b", lines...)
		a.stop()
		w.until("24h30m")
		w.expectStarts("first@23:50/a second@23:51/a third@23:52/b")
	})
}
