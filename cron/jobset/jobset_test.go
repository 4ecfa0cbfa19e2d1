package jobset_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/cron/jobset"
	"highlander/internal/base/retry"
	"highlander/internal/crontab/engine"
)

func TestEditsAndRemovalsStopNoRun(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		results := make(chan cron.Outcome, 2)
		removed := job("removed", "@hourly", 20*time.Minute)
		removed.OnResult = func(r cron.Result) { results <- r.Outcome }
		w.setJobs(job("edited", "@hourly", 20*time.Minute), removed)
		w.serve("a")
		w.until("1h5m")
		w.setJobs(job("edited", "30 * * * *", time.Second), hourly("added"))
		w.until("2h5m")
		w.expectStarts("added@02:00/a edited@01:00/a edited@01:30/a removed@01:00/a")
		w.expectIDs("s s/added s/edited")
		w.expect("results", fmt.Sprint(w.counts("s/edited").Succeeded, " ", <-results), "2 succeeded")
	})
}

func TestTheNextRunUsesTheLatestFunction(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setJobs(hourly("x"))
		w.serve("a")
		w.setJobs(cron.Job{ID: "x", Schedule: "@hourly", Run: func(context.Context) error { return errors.New("new") }})
		w.until("1h1m")
		w.expectProblem("s/x", "new")
	})
}

func TestAJobThatLeftWhileNoReplicaRanIsRetired(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setJobs(hourly("x"), hourly("y"))
		w.serve("a").stop()
		w.setJobs(hourly("x"))
		w.until("1h30m")
		w.serve("b")
		w.expectStarts("x@01:00/b")
		w.expectIDs("s s/x")
	})
}

func TestATriggerCanFollowTheRefreshOfAnyReplica(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setJobs()
		w.serve("a")
		standby := w.serve("b")
		for _, id := range []string{"x", "y"} {
			w.setJobs(hourly(id))
			must(t, standby.Refresh(t.Context()))
			must(t, w.client.Trigger(t.Context(), "s/"+id))
		}
		w.until("30s")
		w.expectStarts("x@00:00/a y@00:00/a")
		w.expectIDs("s s/y")
	})
}

// The list that is under way at the call may have been read before the change.
func TestRefreshWaitsForAListThatBeginsAfterIt(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var rows, calls atomic.Int64
		w.setList(func(context.Context, string) (jobs []cron.Job, _ error) {
			calls.Add(1)
			for i := range rows.Load() {
				jobs = append(jobs, hourly(fmt.Sprint(i)))
			}
			time.Sleep(2 * time.Second)
			return jobs, nil
		})
		replicas := []*replica{w.serve("a"), w.serve("b"), w.serve("c")}
		w.until("1m1s")
		var signUps sync.WaitGroup
		for i := range 60 {
			signUps.Go(func() {
				time.Sleep(time.Duration(i) * 100 * time.Millisecond)
				id := fmt.Sprint("s/", rows.Add(1)-1)
				if err := replicas[i%3].Refresh(t.Context()); err != nil {
					t.Error(err)
				} else if _, err := w.client.Status(t.Context(), id); err != nil {
					t.Error(err)
				}
			})
		}
		signUps.Wait()
		if calls.Load() > 8 {
			t.Errorf("60 requests in 6 s have made %d calls", calls.Load())
		}
	})
}

// lateJobs is a node that takes a minute to get the lease of a job.
type lateJobs struct{ highlander.Cluster }

func (c lateJobs) Acquire(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
	if id != "s" {
		retry.Sleep(ctx, time.Minute)
	}
	return c.Cluster.Acquire(ctx, id, opts)
}

func TestAListIsNotInForceBeforeItsNewJobsAreSaved(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setJobs()
		a := w.serveOn(lateJobs{w.openNode("a")}, "a")
		w.serve("b")
		w.until("59m50s")
		w.setJobs(hourly("x"))
		w.until("1h0m10s")
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if err := a.Refresh(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Refresh has returned %v", err)
		}
		a.stop()
		w.until("1h5m")
		w.expectStarts("x@01:00/b")
	})
}

func TestRefreshReturnsTheErrorOfList(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setJobs()
		w.serve("a")
		standby := w.serve("b")
		w.setList(func(context.Context, string) ([]cron.Job, error) {
			return nil, errors.New("boom at postgres://user:s3cret@db/app")
		})
		if err := fmt.Sprint(standby.Refresh(t.Context())); !strings.Contains(err, "boom") || strings.Contains(err, "s3cret") {
			t.Errorf("Refresh has returned %s", err)
		}
		w.setJobs(job("bad", "hourly", 0))
		must(t, standby.Refresh(t.Context()))
	})
}

func TestANewJobHasTheTicksSinceItsCreation(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		edited := job("edited", "@daily", 0)
		w.setJobs(edited)
		a := w.serve("a")
		w.until("59m58s")
		edited.Schedule = "@hourly"
		w.setJobs(edited, hourly("before"))
		w.until("1h0m2s")
		w.setJobs(edited, hourly("before"), hourly("after"))
		must(t, a.Refresh(t.Context()))
		w.until("1h5m")
		w.expectStarts("before@01:00/a edited@01:00/a")
	})
}

func TestAJobThatIsCreatedWhileNoReplicaRunsCatchesUp(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setJobs(hourly("old"))
		w.until("30s") // the tick at midnight is from before the first deploy
		w.serve("a").stop()
		w.setJobs(hourly("old"), hourly("new"))
		w.until("3h30m")
		w.serve("b")
		w.expectStarts("new@03:00/b old@03:00/b")
		w.expect("missed", fmt.Sprint(w.counts("s/new").Missed, w.counts("s/old").Missed), "0 2")
	})
}

func TestAnUnlistedJobReportsItsQueuedTickAndItsLastFailure(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		results := make(chan string, 2)
		failing := cron.Job{ID: "failing", Schedule: "@hourly", Retries: 1, RetryDelay: 30 * time.Minute, Run: func(context.Context) error { return errors.New("boom") }}
		slow, queued := job("slow", "1 * * * *", 20*time.Minute), job("queued", "2 * * * *", 0)
		failing.OnResult = func(r cron.Result) { results <- fmt.Sprint(r.Tick.Format("15:04 "), r.Outcome) }
		queued.OnResult = failing.OnResult
		w.maxRuns = 1
		w.setJobs(failing, slow, queued)
		w.until("30m")
		w.serve("a")
		w.until("1h5m30s")
		w.setJobs(slow)
		w.until("1h50m")
		w.expectStarts("failing@01:00/a slow@01:01/a")
		w.expectIDs("s s/slow")
		if len(results) < 2 {
			t.Fatalf("OnResult has got %d results", len(results))
		}
		w.expect("results", fmt.Sprint(slices.Sorted(slices.Values([]string{<-results, <-results}))), "[01:00 failed 01:02 missed]")
	})
}

func TestAnEmptyListRetiresSeveralJobsOnlyAfterAnHour(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setJobs(hourly("x"), hourly("y"))
		a := w.serve("a")
		w.until("50m")
		w.setJobs()
		w.until("55m")
		w.expectProblem("s", "the list is empty")
		w.serve("b")
		a.stop()
		w.until("1h10m")
		w.expectProblem("s", "the list is empty")
		w.expectStarts("")

		w.setJobs(hourly("x"), hourly("y"))
		w.until("1h30m")
		w.expectStarts("x@01:00/b y@01:00/b")
		w.setJobs()
		w.until("2h35m")
		w.expectIDs("s")
		w.expectProblem("s", "")
	})
}

func TestASetThatIsRemovedFromItsSupervisorsLeavesNoIDs(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setJobs(hourly("x"), job("draining", "@hourly", 15*time.Second))
		replicas := []*replica{w.serve("a"), w.serve("b")}
		w.until("1h0m1s")
		var removals sync.WaitGroup
		for _, r := range replicas {
			must(t, r.app.Add(highlander.ServiceFunc(func(ctx context.Context) error { <-ctx.Done(); return nil })))
			removals.Go(func() { must(t, r.app.Remove(t.Context(), "s")) })
		}
		removals.Wait()
		w.until("1h1m")
		w.expectIDs("")
	})
}

func TestAListAboveTheLimitIsRefused(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setJobs(hourly("x"))
		a := w.serve("a")
		w.setJobs(slices.Repeat([]cron.Job{hourly("y")}, jobset.MaxJobs+1)...)
		if err := a.Refresh(t.Context()); !strings.Contains(fmt.Sprint(err), "up to 20000") {
			t.Errorf("Refresh has returned %v", err)
		}
		w.expectIDs("s s/x")
	})
}

func TestAnInvalidSetEndsItsSupervisor(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		list := func(context.Context) ([]cron.Job, error) { return nil, nil }
		for want, set := range map[string]jobset.Set{
			"Set.ID":            {List: list},
			"Set.List is nil":   {ID: "s"},
			"Set.MaxRuns is -1": {ID: "s", List: list, MaxRuns: -1},
		} {
			err := highlander.Supervise(highlander.OneForOne, jobset.Wrap(w.operator, set)).Serve(t.Context())
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("Serve has returned %v, want %s", err, want)
			}
		}
	})
}

func TestJobsGoOnWhileListFails(t *testing.T) {
	for want, list := range map[string]func(context.Context, string) ([]cron.Job, error){
		"boom":         func(context.Context, string) ([]cron.Job, error) { return nil, errors.New("boom") },
		"panic":        func(context.Context, string) ([]cron.Job, error) { panic("boom") },
		"not returned": func(ctx context.Context, _ string) ([]cron.Job, error) { <-ctx.Done(); return nil, nil },
		"within 30s": func(context.Context, string) ([]cron.Job, error) {
			time.Sleep(10 * time.Minute)
			return nil, nil
		},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.setJobs(hourly("x"))
			w.serve("a")
			w.setList(list)
			w.until("1h1m")
			w.expectProblem("s", want)
			w.setJobs(hourly("x"))
			w.until("1h3m")
			w.expectProblem("s", "")
			w.expectStarts("x@01:00/a")
			w.until("1h15m")
		})
	}
}

func TestANodeThatCannotListLeavesTheSetToAnother(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setList(func(_ context.Context, node string) ([]cron.Job, error) {
			if node == "broken" {
				return nil, errors.New("boom")
			}
			return []cron.Job{hourly("x")}, nil
		})
		a := w.serve("a")
		w.serve("broken")
		w.until("59m")
		a.stop()
		w.until("1h5m")
		w.expectProblem("s", "boom")
		w.serve("b")
		w.until("1h6m")
		w.expectStarts("x@01:00/b")
	})
}

func TestAnInvalidJobWaitsForItsRepairAndHarmsNoOther(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setJobs(hourly("bad"), hourly("good"), hourly("twice"))
		a := w.serve("a")
		w.setJobs(job("bad", "hourly", 0), hourly("good"), hourly("twice"), hourly("twice"), hourly(""))
		w.until("30m")
		a.stop()
		w.serve("b")
		w.until("1h5m")
		w.expectStarts("good@01:00/b")
		w.expectProblem("s", "job 5 of the list does not run")
		w.expectProblem("s/bad", `the job is invalid: schedule "hourly"`)
		w.expectProblem("s/twice", "listed 2 times")
		if err := w.client.Trigger(t.Context(), "s/bad"); !strings.Contains(fmt.Sprint(err), "the job is invalid") {
			t.Errorf("a trigger returns %v", err)
		}
		must(t, w.client.Pause(t.Context(), "s"))
		must(t, w.client.Resume(t.Context(), "s"))
		w.setJobs(hourly("bad"), hourly("good"), hourly("twice"))
		w.until("1h7m")
		w.expectStarts("bad@01:00/b good@01:00/b twice@01:00/b")
		for _, id := range []string{"s", "s/bad", "s/twice"} {
			w.expectProblem(id, "")
		}
	})
}

func TestAJobThatIsInvalidFromTheStartCatchesUpWhenADeployRepairsIt(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setJobs(hourly("returning"), hourly("other"))
		a := w.serve("a")
		w.setJobs(job("other", "@yearly", 0))
		w.until("1h30m")
		w.setJobs(job("new", "hourly", 0), job("returning", "hourly", 0))
		w.until("3h30m")
		w.expectProblem("s", "")
		a.stop()
		w.setJobs(hourly("new"), hourly("returning"))
		w.serve("b")
		w.expectStarts("new@03:00/b returning@03:00/b")
		w.expect("missed", fmt.Sprint(w.counts("s/new").Missed, w.counts("s/returning").Missed), "1 1")
	})
}

func TestAJobThatBecomesInvalidFinishesItsRunAndCanBeDeleted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setJobs(job("x", "@hourly", 10*time.Minute))
		w.serve("a")
		w.until("1h1m")
		w.setJobs(job("x", "hourly", 0))
		w.until("1h15m")
		w.expectProblem("s/x", "the job is invalid")
		w.expect("succeeded", fmt.Sprint(w.counts("s/x").Succeeded), "1")
		w.setJobs()
		w.until("1h17m")
		w.expectIDs("s")
	})
}

func TestARetiredJobKeepsItsPauseAndDoesNotCatchUp(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setJobs(hourly("paused"), hourly("x"))
		w.serve("a")
		must(t, w.client.Pause(t.Context(), "s/paused"))
		w.until("1h30m")
		w.setJobs(job("other", "@yearly", 0))
		w.until("2h30m")
		w.expectIDs("s s/other")
		w.expectProblem("s", "")
		w.setJobs(hourly("paused"), hourly("x"))
		w.until("3h1m")
		w.expectStarts("x@01:00/a x@03:00/a")
		w.expect("missed", fmt.Sprint(w.counts("s/x").Missed), "0")
	})
}

func TestTheListOfTheHolderCountsInADeploy(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setList(func(_ context.Context, node string) ([]cron.Job, error) {
			return []cron.Job{hourly("both"), hourly(node[:3])}, nil
		})
		old1, new1 := w.serve("old1"), w.serve("new1")
		w.until("1h0m0.5s") // during the runs
		old1.stop()
		w.until("1h30m")
		old2 := w.serve("old2")
		new1.stop()
		w.until("2h30m")
		w.serve("new2")
		old2.stop()
		w.until("3h1m")
		w.expectStarts("both@01:00/old1 both@02:00/old2 both@03:00/new2 new@03:00/new2 old@01:00/old1 old@02:00/old2")
	})
}

// A schedule is only a series of instants, so an edit can give a day two runs, or none.
func TestANewScheduleAppliesFromTheEdit(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.maxRuns = 1
		slow := job("slow", "15 1 * * *", 30*time.Minute)
		w.setJobs(job("later", "0 1 * * *", 0), job("earlier", "0 2 * * *", 0), slow, job("queued", "20 1 * * *", 0))
		w.serve("a")
		w.until("1h30m")
		w.setJobs(job("later", "0 2 * * *", 0), job("earlier", "0 1 * * *", 0), slow, job("queued", "21 1 * * *", 0))
		w.until("3h")
		w.expectStarts("later@01:00/a later@02:00/a slow@01:15/a")
		w.expect("missed", fmt.Sprint(w.counts("s/earlier").Missed, w.counts("s/queued").Missed), "0 1")
	})
}

func TestRequestsAddressTheSetOrOneJob(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setJobs()
		a := w.serve("a")
		must(t, w.client.Pause(t.Context(), "s"))
		w.setJobs(hourly("x"), hourly("y"))
		w.serve("b")
		a.stop()
		w.until("1h30m")
		must(t, w.client.Trigger(t.Context(), "s/x"))
		if err := w.client.Trigger(t.Context(), "s"); !errors.Is(err, cron.ErrNotJob) {
			t.Errorf("a trigger of the set returns %v", err)
		}
		must(t, w.client.Resume(t.Context(), "s"))
		w.until("2h1m")
		w.expectStarts("x@01:30/b x@02:00/b y@02:00/b")
	})
}

func TestAPauseHoldsTheQueuedTicks(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.maxRuns = 1
		daily := func(id string) cron.Job { return job(id, "2 1 * * *", 0) }
		edited, kept := daily("edited"), []cron.Job{job("slow", "1 1 * * *", 10*time.Minute), daily("held"), daily("triggered"), job("overtaken", "2 * * * *", 0)}
		w.setJobs(append(kept, edited)...)
		w.until("30m")
		a := w.serve("a")
		w.until("1h5m")
		must(t, w.client.Pause(t.Context(), "s"))
		w.until("1h20m")
		must(t, w.client.TriggerTick(t.Context(), "s/triggered", w.begin.Add(62*time.Minute)))
		edited.Schedule = "3 1 * * *"
		w.setJobs(append(kept, edited)...)
		w.until("2h30m")
		w.serve("b")
		a.stop()
		must(t, w.client.Resume(t.Context(), "s"))
		w.until("2h40m")
		w.expectStarts("held@01:02/b slow@01:01/a triggered@01:02/a")
		w.expect("overtaken", fmt.Sprint(w.counts("s/overtaken")), fmt.Sprint(cron.Counts{Missed: 1, Paused: 1}))
		w.expect("edited", fmt.Sprint(w.counts("s/edited")), fmt.Sprint(cron.Counts{Missed: 1}))
	})
}

func TestQueuedRunsKeepTheirTimeoutAndSurviveADeploy(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const count = 600
		var running, most atomic.Int64
		var jobs []cron.Job
		for i := range count {
			jobs = append(jobs, cron.Job{ID: strconv.Itoa(i), Schedule: "1 0 * * *", Timeout: 2 * time.Second, Run: func(context.Context) error {
				defer running.Add(-1)
				most.Store(max(running.Add(1), most.Load()))
				time.Sleep(time.Second)
				return nil
			}})
		}
		w.maxRuns = 8
		w.setJobs(jobs...)
		a := w.serve("a")
		w.serve("b")
		w.until("1m30.5s")
		w.expect("runs at once", fmt.Sprint(most.Load()), "8")
		a.stop()
		w.until("3m")
		for _, id := range w.report().IDs[1:] {
			status, _ := cron.DecodeStatus(id.Checkpoint)
			w.expect(id.ID, fmt.Sprint(status.Counts), fmt.Sprint(cron.Counts{Succeeded: 1}))
		}
		w.expect("starts", fmt.Sprint(len(w.starts)), fmt.Sprint(count))
	})
}

func TestTheProbesKnowTheSetAndARunThatHangs(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		deaf := func(context.Context) error { time.Sleep(10 * time.Minute); return nil }
		w.setJobs(cron.Job{ID: "x", Schedule: "@hourly", Timeout: time.Minute, Run: deaf})
		a, b := w.serve("a"), w.serve("b")
		w.expect("/holder", fmt.Sprint(a.probe("/holder"), b.probe("/holder")), "200 503")
		w.until("1h2m")
		w.expect("live during the run", fmt.Sprint(a.isLive(), b.isLive()), "false true")
		must(t, a.Singleton().Move(t.Context()))
		w.expect("live after a move", fmt.Sprint(a.isLive(), b.isLive()), "false true")
		w.until("1h11m")
		w.expect("live after the run", fmt.Sprint(a.isLive(), b.isLive()), "true true")
	})
}

func TestARunThatOutlastsItsLeaseEndsTheProgram(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		deaf := func(context.Context) error { time.Sleep(10 * time.Minute); return nil }
		w.setJobs(cron.Job{ID: "x", Schedule: "@hourly", Rerun: true, Run: deaf}, cron.Job{ID: "y", Schedule: "@hourly", Run: deaf})
		a := w.serve("a")
		w.until("1h1m")
		resume := w.server.Hang()
		if err := <-a.served; !errors.Is(err, highlander.ErrOverrun) || time.Since(w.begin) > 63*time.Minute {
			t.Errorf("Serve has returned %v after %v", err, time.Since(w.begin))
		}
		if a.isLive() {
			t.Error("the liveness probe passes")
		}
		resume()
		w.until("1h15m")
	})
}

func TestASetAndACrontabNeverShareAName(t *testing.T) {
	serveCrontab := func(w *world) (stop func()) {
		tab := engine.New(w.openNode("tab"), engine.Config{Name: "s", Logger: quiet})
		tab.Update([]engine.Job{{Job: hourly("line")}})
		ctx, stop := context.WithCancel(w.t.Context())
		var serving sync.WaitGroup
		serving.Go(func() { _ = tab.Serve(ctx) })
		w.t.Cleanup(serving.Wait)
		time.Sleep(time.Minute)
		return stop
	}
	inWorld(t, func(t *testing.T, w *world) {
		w.setJobs(hourly("x"))
		serveCrontab(w)()
		w.serve("a")
		w.until("5m")
		w.expectProblem("s", "not a set's")
		w.expectIDs("s s/line")
	})
	inWorld(t, func(t *testing.T, w *world) {
		w.setJobs(hourly("x"))
		w.serve("a").stop()
		serveCrontab(w)
		w.expectProblem("s", "not a crontab's")
		w.expectIDs("s s/x")
	})
}
