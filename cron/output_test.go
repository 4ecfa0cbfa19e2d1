package cron

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

// printing returns a job whose runs take half an hour, and have the output that read returns.
func printing(read func() string) Job {
	return Job{Run: func(ctx context.Context) error {
		cronline.ShowOutput(ctx, read)
		return taking(30 * time.Minute)(ctx)
	}}
}

func waitingForLock() string { return "waiting for lock\n" }

func TestOutputIsStoredOnceAMinuteUntilTheRunSucceeds(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", printing(func() string { return "at " + time.Since(w.begin).String() }))
		for _, step := range [][2]string{{"1h9s", ""}, {"1h1m9s", "at 1h0m10s"}, {"1h1m11s", "at 1h1m10s"}} {
			w.until(step[0])
			if got := w.status().Running.Output; got != step[1] {
				w.t.Errorf("after %s the output is %q, want %q", step[0], got, step[1])
			}
		}
		w.until("1h40m")
		if stored := string(w.idStatus().Checkpoint); strings.Contains(stored, "output") {
			w.t.Errorf("the output of a success is stored: %s", stored)
		}
	})
}

func TestOutputOutlivesItsNode(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", printing(waitingForLock))
		w.serve("b", Job{})
		w.until("1h10m")
		w.Crash("a")
		w.until("1h20m")
		if f := w.idStatus().Failure; f == nil || f.Output != "waiting for lock" {
			w.t.Errorf("failure %+v", f)
		}
	})
}

func TestLongOutputDisplacesNoResultAndHasNoPassword(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", printing(func() string {
			if time.Since(w.begin) < 12*time.Hour {
				return "" // these runs only fill the results
			}
			return strings.Repeat(`"`, 4000) + "\npostgres://app:s3cret@db/shop"
		}))
		w.until("12h10m")
		status := w.status()
		if got := status.Running.Output; len(status.Results) != MaxResults || !strings.HasSuffix(got, "db/shop") || strings.Contains(got, "s3cret") {
			w.t.Errorf("%d results, and the output %q", len(status.Results), got)
		}
	})
}

// outputRefuser is a cluster that fails each save with output.
type outputRefuser struct {
	highlander.Cluster
	refused *atomic.Int64
}

type outputRefusingLease struct {
	highlander.Lease
	refused *atomic.Int64
}

func (c outputRefuser) Acquire(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
	lease, err := c.Cluster.Acquire(ctx, id, opts)
	if err != nil {
		return nil, err
	}
	return outputRefusingLease{lease, c.refused}, nil
}

func (l outputRefusingLease) Save(ctx context.Context, data []byte) error {
	if strings.Contains(string(data), "output") {
		l.refused.Add(1)
		return errors.New("no space left on device")
	}
	return l.Lease.Save(ctx, data)
}

func TestRunGoesOnIfItsOutputCannotBeSaved(t *testing.T) {
	inWorld(t, func(w *world) {
		var refused atomic.Int64
		w.open = func(name string) highlander.Cluster { return outputRefuser{w.Node(name), &refused} }
		w.serve("a", printing(waitingForLock))
		w.until("1h40m")
		w.expect("a 01:00", "01:00 succeeded")
		if got := refused.Load(); got != 30 {
			w.t.Errorf("%d saves were tried in 30 minutes", got)
		}
	})
}

func TestRunThatWaitsForARetryShowsItsOutput(t *testing.T) {
	inWorld(t, func(w *world) {
		stop := w.serve("a", Job{Retries: 1, RetryDelay: 30 * time.Minute, Run: func(context.Context) error {
			return hooks.OutputError{Err: errors.New("boom"), Output: strings.Repeat("working\n", 20) + "no disk"}
		}})
		w.serve("b", Job{Retries: 1})
		want := "[… the rest is in the log on a]\n" + strings.Repeat("working\n", 9) + "no disk"
		w.until("1h10m")
		stop()
		w.until("1h15m")
		if got := w.status().Running.Output; got != want {
			w.t.Errorf("the output is %q, want %q", got, want)
		}

		must(w.t, w.client.Pause(w.t.Context(), "job")) // gives up the retry
		w.until("1h20m")
		if id := w.idStatus(); id.Failure == nil || id.Failure.Output != want || strings.Contains(string(id.Checkpoint), "output") {
			w.t.Errorf("the failure is %+v, and the state %s", id.Failure, id.Checkpoint)
		}
	})
}

func TestFullStateMarksTheOutputAndTheErrorsThatItDrops(t *testing.T) {
	run := entry{Tick: 1, Attempts: 1, Node: "a#1", Outcome: Failed, Error: "boom"}
	s := &state{Run: new(run), Output: newRunOutput(run, strings.Repeat("working ", 100)), Results: []entry{run, run}}
	for len(s.Results) == 2 {
		s.shrink()
	}
	const want = "[… the rest is in the log on a]"
	if status := s.status(); status.Running.Output != want || status.Results[0].Error != want {
		t.Errorf("the output is %q, and the error %q", status.Running.Output, status.Results[0].Error)
	}
}
