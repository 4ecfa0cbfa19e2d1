//go:build unix

package compat

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/engine"
	"highlander/internal/test/suite"
)

// These tests open the fixture of each release. The steps of [recordingSteps] say what it contains.

// Tokens also follow the clock. In a new bubble it shows the year 2000, so only the stored data can raise the token.
func TestStoredTokenIsExceeded(t *testing.T) {
	forEachSnapshot(t, v01, func(t *testing.T, c storedCluster) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		lease, err := c.open(t).Acquire(ctx, "worker", highlander.AcquireOptions{})
		must(t, err)
		if lease.Token() <= c.Token {
			t.Errorf("token %d follows %d", lease.Token(), c.Token)
		}
		must(t, lease.Release(t.Context()))
	})
}

func TestStoredCheckpointIsLoaded(t *testing.T) {
	forEachSnapshot(t, v02, func(t *testing.T, c storedCluster) {
		var loaded firstCheckpoint
		serve(t, highlander.Wrap(c.upgrade(t), highlander.ChildSpec{ID: "saver", Service: &loaded}))
		if got, _ := loaded.Load().(string); got != largestCheckpoint {
			t.Errorf("loaded %d bytes (%.32s)", len(got)/2, got)
		}
	})
}

// This covers results, output, counts, pauses, acknowledgements and open runs.
func TestStoredJobsAreReadAsTheReleaseListedThem(t *testing.T) {
	forEachSnapshot(t, v02, func(t *testing.T, c storedCluster) {
		node := c.upgrade(t)
		for _, id := range append(slices.Collect(maps.Keys(c.Jobs)), "failing") { // a fixture without jobs must fail
			if got, want := jobStatus(t, node, id), c.listed(t, id); !reflect.DeepEqual(got, want) {
				t.Errorf("%s is read as\n%s\nwant\n%s", id, asJSON(t, got), asJSON(t, want))
			}
		}
	})
}

// Ten more failures displace the successful run from the results.
func TestStoredJobKeepsItsPauseAndLastSuccess(t *testing.T) {
	forEachSnapshot(t, v02, func(t *testing.T, c storedCluster) {
		node, before := c.upgrade(t), c.listed(t, "failing")
		serve(t, cron.Wrap(node, failingJob("failing")))
		for range cron.MaxResults {
			trigger(t, node, "failing")
		}

		after := jobStatus(t, node, "failing")
		if want := (cron.Counts{Succeeded: 1, Failed: 12, Triggered: 13}); after.Counts != want {
			t.Errorf("the counts are %+v, want %+v", after.Counts, want)
		}
		if !after.Paused || !after.Since.Equal(before.Since) || after.LastSuccess.IsZero() || !after.LastSuccess.Equal(before.LastSuccess) {
			t.Errorf("the job was\n%s\nand is now\n%s", asJSON(t, before), asJSON(t, after))
		}
	})
}

func TestStoredFailureIsContinued(t *testing.T) {
	forEachSnapshot(t, v03, func(t *testing.T, c storedCluster) {
		node := c.upgrade(t)
		failure := func() (f listedFailure) {
			must(t, json.Unmarshal([]byte(asJSON(t, inspect(t, node)["failing"].Failure)), &f))
			return f
		}
		if got := failure(); got != c.Failure || got.ExitCode != 7 || !strings.Contains(got.Output, "disk full") {
			t.Errorf("the failure is read as\n%+v\nwant\n%+v", got, c.Failure)
		}

		serve(t, cron.Wrap(node, failingJob("failing")))
		trigger(t, node, "failing")
		if got := failure(); got.InRow != 3 || !got.Since.Equal(c.Failure.Since) {
			t.Errorf("the failure %+v does not continue the series of %+v", got, c.Failure)
		}
	})
}

// The run has failed once, and may be retried once.
func TestStoredRunKeepsItsFailedAttempts(t *testing.T) {
	forEachSnapshot(t, v02, func(t *testing.T, c storedCluster) {
		node, job := c.upgrade(t), failingJob("retrying")
		job.Retries = 1
		serve(t, cron.Wrap(node, job))
		time.Sleep(time.Until(c.listed(t, job.ID).RetryAt.Add(time.Minute)))

		got := jobStatus(t, node, job.ID)
		if got.Counts != (cron.Counts{Failed: 1, Triggered: 1}) || got.Results[0].Attempts != 2 {
			t.Errorf("the job is %s, want a run that has failed after two attempts", asJSON(t, got))
		}
	})
}

func TestStoredRunOfAKilledNodeIsRecorded(t *testing.T) {
	forEachSnapshot(t, v02, func(t *testing.T, c storedCluster) {
		node, run := c.upgrade(t), c.listed(t, "running").Running
		serve(t, cron.Wrap(node, failingJob("running")))

		got := jobStatus(t, node, "running")
		if got.Counts != (cron.Counts{Interrupted: 1, Triggered: 1}) || !got.Results[0].Tick.Equal(run.Tick) || got.Results[0].Node != run.Node {
			t.Errorf("the job is %s, want the interruption of %+v", asJSON(t, got), run)
		}
	})
}

func TestStoredJobCountsEachTickOnce(t *testing.T) {
	forEachSnapshot(t, v02, func(t *testing.T, c storedCluster) {
		node := c.upgrade(t)
		serve(t, cron.Wrap(node, everySecond("ticking", func(ctx context.Context) error {
			if tick := cron.TickOf(ctx); !tick.After(c.LastTick) {
				t.Errorf("tick %v runs after %v", tick, c.LastTick)
			}
			return nil
		})))

		job := listedJob{Status: jobStatus(t, node, "ticking")}
		checkTicksAreCounted(t, job)
		if !job.Since.Before(c.LastTick) || job.Counts.Failed != 1 || job.Counts.Missed == 0 {
			t.Errorf("the job is %s, want its first deploy, its failed run, and the ticks that no node has run", asJSON(t, job))
		}
	})
}

func TestStoredJobCheckpointIsLoaded(t *testing.T) {
	forEachSnapshot(t, v03, func(t *testing.T, c storedCluster) {
		var loaded firstCheckpoint
		serve(t, cron.Wrap(c.upgrade(t), everySecond("saving", loaded.note)))
		if got := loaded.Load(); got != "01" {
			t.Errorf("the first run has loaded %v, want 01", got)
		}
	})
}

// One line stays, one gets another id, two of one schedule are edited and swapped, and one is removed.
func TestStoredCrontabIsEdited(t *testing.T) {
	forEachSnapshot(t, v03, func(t *testing.T, c storedCluster) {
		node := c.upgrade(t)
		serveLines(t, node, crontabName,
			crontabLine("kept", leapDay, "echo kept"),
			crontabLine("new-id", leapDay, "echo renamed"),
			crontabLine("backup", "0 1 29 2 *", "echo back up all files -v"),
			crontabLine("invoices", "0 1 29 2 *", "echo send the invoices -v"),
		)

		formerIDs := map[string]string{"kept": crontabName + "/kept", "new-id": crontabName + "/old-id"}
		for id := range c.Jobs {
			if strings.HasPrefix(id, crontabName+"/echo") {
				formerIDs["invoices"] = id
			}
		}
		for _, id := range []string{"kept", "new-id", "invoices"} {
			before, after := c.listed(t, formerIDs[id]), jobStatus(t, node, crontabName+"/"+id)
			if !after.Paused || !after.Since.Equal(before.Since) || after.Counts != before.Counts || !slices.Equal(after.Results, before.Results) {
				t.Errorf("%s was\n%s\nand is now\n%s", id, asJSON(t, before), asJSON(t, after))
			}
		}
		if backup := jobStatus(t, node, crontabName+"/backup"); backup.Paused || backup.Since.After(c.Time) {
			t.Errorf("the other edited line is %s", asJSON(t, backup))
		}
		ids := inspect(t, node)
		for _, id := range []string{"removed", "old-id"} {
			if _, ok := ids[id]; ok {
				t.Errorf("%s is still listed", id)
			}
		}
	})
}

func TestStoredPauseOfACrontabCoversANewLine(t *testing.T) {
	forEachSnapshot(t, v04, func(t *testing.T, c storedCluster) {
		node := c.upgrade(t)
		serveLines(t, node, "paused", crontabLine("kept", leapDay, "echo kept"), crontabLine("added", leapDay, "echo added"))
		for _, id := range []string{"paused/kept", "paused/added"} {
			if !jobStatus(t, node, id).PausedByCrontab {
				t.Errorf("%s is not paused", id)
			}
		}
	})
}

func TestStoredPausesEndOnTime(t *testing.T) {
	forEachSnapshot(t, v11, func(t *testing.T, c storedCluster) {
		node := c.upgrade(t)
		serveLines(t, node, "timed", crontabLine("own", leapDay, "echo own"), crontabLine("other", leapDay, "echo other"))
		for hour, want := range []struct{ own, other bool }{{true, true}, {true, false}, {false, false}} {
			if own, other := jobStatus(t, node, "timed/own").Paused, jobStatus(t, node, "timed/other").Paused; own != want.own || other != want.other {
				t.Errorf("after %d h, own is paused: %t, and other: %t; want %+v", hour, own, other, want)
			}
			time.Sleep(time.Hour)
		}
	})
}

func TestStoredTriggerInAQueueRunsOnce(t *testing.T) {
	forEachSnapshot(t, v05, func(t *testing.T, c storedCluster) {
		node := c.upgrade(t)
		serveLines(t, node, "queue", crontabLine("waiting", leapDay, "echo waiting"))
		if got := jobStatus(t, node, "queue/waiting"); got.Counts != (cron.Counts{Succeeded: 1, Triggered: 1}) {
			t.Errorf("the job is %s, want one triggered run", asJSON(t, got))
		}
	})
}

// A node without the flags ends the failure, so that the last node can know of it only from the record of messages.
func TestStoredMessagesGetTheirRecovery(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	for _, old := range publishedSince(v04) {
		t.Run(old.name, func(t *testing.T) {
			t.Parallel()
			stored := old.fixture(t).Messages
			dir := writeFolder(t, stored.Files)

			node, cluster := startJobWithState(t, current, "between", dir, "true", nil)
			eventually(t, "a successful run", func() error { // the trigger fails while the tick of a leap day runs late
				_, err := current.run(t, "cron", "trigger", "--wait", jobID, "--cluster", cluster)
				return err
			})
			node.stop(t, syscall.SIGTERM)

			messages, flags := old.messageFlags(t)
			startJobWithState(t, current, "to", dir, "true", flags)
			keywords := []string{"recovery"}
			if slices.Contains(flags, "--notify") {
				keywords = append(keywords, "recovered")
			}
			for _, keyword := range keywords {
				if got := messages.awaitReports(t, keyword, 1)[0]; got != stored.Variables {
					t.Errorf("%q has the variables %q, and the failure had %q", keyword, got, stored.Variables)
				}
			}
			if failures := messages.reports(t, "failure"); len(failures) > 0 {
				t.Errorf("the failure is reported again: %q", failures)
			}
		})
	}
}

// listed returns a job as the release has listed it.
func (c storedCluster) listed(t *testing.T, id string) (s cron.Status) {
	t.Helper()
	must(t, json.Unmarshal(c.Jobs[id], &s))

	// Releases before 0.5 do not list the last success.
	if i := slices.IndexFunc(s.Results, func(r cron.Result) bool { return r.Outcome == cron.Succeeded }); i >= 0 && s.LastSuccess.IsZero() {
		s.LastSuccess = s.Results[i].Started.Add(s.Results[i].Duration)
	}
	return s
}

// firstCheckpoint holds the first checkpoint that a child or a run has loaded, in hexadecimal.
type firstCheckpoint struct{ atomic.Value }

func (c *firstCheckpoint) note(ctx context.Context) error {
	lease, _ := highlander.FromContext(ctx)
	data, err := lease.Load(ctx)
	if err == nil {
		c.CompareAndSwap(nil, hex.EncodeToString(data))
	}
	return err
}

func (c *firstCheckpoint) Serve(ctx context.Context) error {
	if err := c.note(ctx); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

func jobStatus(t *testing.T, node highlander.Cluster, id string) cron.Status {
	t.Helper()
	status, err := cron.NewClient(node).Status(t.Context(), id)
	must(t, err)
	return status
}

func asJSON(t *testing.T, v any) string {
	t.Helper()
	text, err := json.Marshal(v)
	must(t, err)
	return string(text)
}

// serve runs a service until the test ends. It returns after a minute of the bubble's time, in which the service
// has taken over from any dead node.
func serve(t *testing.T, service highlander.Service) {
	served := make(chan struct{})
	go func() {
		defer close(served)
		if err := service.Serve(t.Context()); t.Context().Err() == nil {
			t.Errorf("the service has ended with %v", err)
		}
	}()
	t.Cleanup(func() { <-served })
	time.Sleep(time.Minute)
}

func serveLines(t *testing.T, node highlander.Cluster, name string, lines ...engine.Job) {
	set := engine.New(node, engine.Config{Name: name, Logger: suite.Logger()})
	set.Update(lines)
	serve(t, set)
}

// trigger runs a job that takes no time.
func trigger(t *testing.T, node highlander.Cluster, id string) {
	t.Helper()
	must(t, cron.NewClient(node).Trigger(t.Context(), id))
	time.Sleep(10 * time.Second)
}

func crontabLine(id, schedule, command string) engine.Job {
	job := cron.Job{ID: id, Schedule: schedule, Zone: time.UTC, Run: func(context.Context) error { return nil }}
	return engine.Job{Job: job, Text: command}
}

func failingJob(id string) cron.Job {
	return cron.Job{ID: id, Schedule: leapDay, Zone: time.UTC, Run: func(context.Context) error { return diskFullError{} }}
}

// everySecond returns a job with the schedule of testdata/node.
func everySecond(id string, run func(context.Context) error) cron.Job {
	return cron.Job{ID: id, Schedule: "@every 1s", Zone: time.FixedZone("Test", 3600), Run: run}
}
