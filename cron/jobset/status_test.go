package jobset_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/ops/problems"
)

func numbered(n int, newJob func(id string) cron.Job) (jobs []cron.Job) {
	for i := range n {
		jobs = append(jobs, newJob(fmt.Sprint(i)))
	}
	return jobs
}

func failing(id string) cron.Job {
	return cron.Job{ID: id, Schedule: "@hourly", Run: func(context.Context) error { return errors.New("declined") }}
}

// expectVerdict checks the problems of all ids, other than the set's missing standby, and their wording.
func (w *world) expectVerdict(want string) {
	w.t.Helper()
	w.expect("problems", verdictOf(w.t, w.report(), time.Now()), want)
}

func verdictOf(t *testing.T, report highlander.Report, now time.Time) string {
	t.Helper()
	a := problems.Assess(report, now)
	var found []string
	text := fmt.Sprint(a.Headline(), a.Problems, a.News())
	for _, id := range a.IDs {
		if p, has := a.ProblemOf(id.ID); has && (id.ID != "s" || p.Kind != problems.NoStandby) {
			found = append(found, id.ID+": "+string(p.Kind))
			if id.ID != "s" {
				text += p.ForgetCommand()
			}
		}
	}
	for _, wrong := range []string{"crontab", "--", "forget", "s/0 runs nowhere"} {
		if strings.Contains(text, wrong) {
			t.Errorf("the status has %q: %s", wrong, text)
		}
	}
	return strings.Join(found, ", ")
}

func TestStatusHasOneProblemForWhatAllJobsShare(t *testing.T) {
	errList := errors.New("no database")
	failList := func(w *world) {
		w.setList(func(context.Context, string) ([]cron.Job, error) { return nil, errList })
	}
	for name, c := range map[string]struct {
		change func(*world, *replica)
		want   string
	}{
		"healthy":       {func(*world, *replica) {}, ""},
		"List fails":    {func(w *world, _ *replica) { failList(w) }, "s: stuck"},
		"empty list":    {func(w *world, _ *replica) { w.setJobs() }, "s: stuck"},
		"invalid job":   {func(w *world, _ *replica) { w.setJobs(job("0", "nonsense", 0), hourly("1")) }, "s/0: stuck"},
		"duplicate job": {func(w *world, _ *replica) { w.setJobs(hourly("0"), hourly("0"), hourly("1")) }, "s/0: stuck"},
		"paused":        {func(w *world, _ *replica) { must(w.t, w.client.Pause(w.t.Context(), "s")) }, "s: paused"},
		"no replica":    {func(_ *world, r *replica) { r.stop() }, "s: no holder"},
		"first List fails": {func(w *world, r *replica) {
			failList(w)
			w.serve("b")
			r.stop()
		}, "s: crash loop"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.setJobs(numbered(3, hourly)...)
				r := w.serve("a")
				w.until("30m30s")
				c.change(w, r)
				w.until("1h10m") // past a tick
				w.expectVerdict(c.want)
			})
		})
	}
}

func TestUnlistedJobHasNoProblemUntilItIsRetired(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		long := job("0", "@hourly", 70*time.Minute)
		w.setJobs(long, hourly("1"))
		w.serve("a")
		must(t, w.client.Trigger(t.Context(), "s/0")) // the result of a triggered run delays the retirement
		w.setJobs(hourly("1"))
		for _, at := range []string{"2m", "1h5m", "1h10m3s"} {
			w.until(at)
			w.expectIDs("s s/0 s/1")
			w.expectVerdict("")
		}
	})
}

func TestJobThatAHealthySetDoesNotServeIsAnErrorOnceItIsOverdue(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setJobs(hourly("0"))
		w.serve("a")
		report := w.report()
		report.IDs[1].Holder, report.IDs[1].State = highlander.Holder{}, highlander.IDVacant
		w.expect("before the tick", verdictOf(t, report, w.begin.Add(time.Hour)), "")
		late := w.begin.Add(62 * time.Minute)
		w.expect("after the tick", verdictOf(t, report, late), "s/0: no holder")

		report.IDs[0].Holder.Since = late
		w.expect("during a take-over", verdictOf(t, report, late), "")
		report.IDs[1].Holder, report.IDs[1].State = report.IDs[0].Holder, highlander.IDRunning
		w.expect("before its first save", verdictOf(t, report, late), "")
	})
}

func TestSilentHolderIsOneProblem(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setJobs(numbered(3, hourly)...)
		w.serve("a")
		report := w.report()
		for i := range report.Members {
			report.Members[i].SilentSince = time.Now()
		}
		w.expect("problems", verdictOf(t, report, time.Now()), "s: holder silent")
	})
}

func TestQueueIsAProblemOnlyIfItStandsStill(t *testing.T) {
	for took, want := range map[time.Duration]string{2 * time.Minute: "", 50 * time.Minute: "s: queued too long"} {
		inWorld(t, func(t *testing.T, w *world) {
			w.maxRuns = 2
			w.setJobs(numbered(30, func(id string) cron.Job { return job(id, "0 1 * * *", took) })...)
			w.serve("a")
			w.until("1h21m")
			w.expectVerdict(want)
			if want != "" {
				w.expectProblem("s", "with 28 queued behind 2 running")
				w.expectProblem("s", "Set.MaxRuns")
			}
		})
	}
}

func TestResetOfASetSharesOnePoll(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		jobs := numbered(100, failing)
		w.setJobs(jobs...)
		w.serve("a")
		w.until("1h0m30s")
		jobs = numbered(100, failing)
		jobs[0].Schedule = "nonsense" // it will not reply
		w.setJobs(jobs...)
		w.until("1h2m")

		var polls atomic.Int64
		client := cron.Client{Send: w.operator.Send, Inspect: func(ctx context.Context) (highlander.Report, error) {
			polls.Add(1)
			return w.operator.Inspect(ctx)
		}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		must(t, client.Reset(ctx, "s"))
		if polls.Load() > 10 {
			t.Errorf("the reset has inspected the cluster %d times", polls.Load())
		}
		w.expectVerdict("s/0: stuck")
	})
}

func TestClientDoesNotCallASetACrontab(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setJobs(hourly("0"))
		w.serve("a")
		must(t, w.client.Pause(t.Context(), "s"))
		w.expect("trigger", fmt.Sprint(w.client.Trigger(t.Context(), "s")), `trigger "s": not a scheduled job: it is the id of a set`)
		w.expect("resume", fmt.Sprint(w.client.Resume(t.Context(), "s/0")), `resume "s/0": all jobs of "s" are paused; resume "s" first`)
	})
}
