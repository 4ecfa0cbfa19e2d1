package engine

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"highlander/cron"
)

// broken returns an hourly line whose runs fail.
func broken(id string) Job {
	job := hourly(id, 0)
	job.Run = func(context.Context) error { return errors.New("boom") }
	return job
}

func TestResetOfTheNameAcknowledgesAllItsJobs(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		jobs := []Job{hourly("sound", 0)}
		for i := range 10 {
			jobs = append(jobs, broken(fmt.Sprint("job", i)))
		}
		a := w.serve("a", jobs...)
		w.serveSet("b", Config{Name: "other"}, broken("job"))
		w.until("1h10m")
		must(t, w.client.Reset(t.Context(), "shop"))

		jobs[1].ID = "renamed"
		a.reload(jobs...)
		w.until("1h20m")
		for _, job := range jobs[1:] {
			if run, _ := w.status("shop/" + job.ID).LastRun(); !run.Acknowledged {
				t.Errorf("the last run of %s is %+v", job.ID, run)
			}
		}
		if !w.status("other/job").IsFailing() {
			t.Error("the job of another crontab was reset")
		}
		if err := w.client.Reset(t.Context(), "shop"); !errors.Is(err, cron.ErrNotAhead) {
			t.Errorf("second reset: %v", err)
		}
	})
}

func TestRequestsForTheNewIDReachARunningLine(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		job := hourly("old", 50*time.Minute)
		a := w.serve("a", job)
		w.until("1h10m")
		job.ID = "new"
		a.reload(job)
		w.until("1h20m")
		w.expectIDs("shop shop/old")

		if err := w.client.Trigger(t.Context(), "shop/new"); !errors.Is(err, cron.ErrRunning) {
			t.Errorf("trigger: %v", err)
		}
		must(t, w.client.Pause(t.Context(), "shop/new"))
		must(t, w.client.Stop(t.Context(), "shop/new")) // the line takes its new id before the reply is read
		w.until("1h21m")
		w.expectIDs("shop shop/new")
		if status := w.status("shop/new"); !status.Paused || status.Counts.Interrupted != 1 {
			t.Errorf("status %+v", status)
		}
	})
}
