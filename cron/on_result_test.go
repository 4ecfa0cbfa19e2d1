package cron

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander"
)

func TestOnResultHearsEachOutcomeOnceOnTheHolder(t *testing.T) {
	inWorld(t, func(w *world) {
		heard := make(chan string, 10)
		on := func(node string) func(Result) {
			return func(r Result) {
				heard <- fmt.Sprintf("%s: %s %s x%d %s", node, r.Tick.Format("15:04"), r.Outcome, r.Ticks, r.Error)
				panic("this must not end the later calls")
			}
		}
		stop := w.serve("a", Job{Run: failing, Retries: 1, OnResult: on("a")})
		w.until("1h30m")
		stop()
		w.until("4h10m")
		w.serve("b", Job{Run: taking(time.Hour), OnResult: on("b")})
		w.serve("c", Job{OnResult: on("c")})
		w.until("5h30m")

		var got []string
		for len(heard) > 0 {
			got = append(got, <-heard)
		}
		want := []string{"a: 01:00 failed x1 boom", "b: 02:00 missed x2 ", "b: 05:00 skipped x1 ", "b: 04:00 succeeded x1 "}
		if !slices.Equal(got, want) {
			w.t.Errorf("\n got %q\nwant %q", got, want)
		}
	})
}

func TestBlockedOnResultDelaysNoRun(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{OnResult: func(Result) { <-w.t.Context().Done() }})
		w.until("2h")
		w.expect("a 01:00, a 02:00", "01:00 succeeded, 02:00 succeeded")
	})
}

func TestServeWaitsForTheLastCallOfOnResult(t *testing.T) {
	inWorld(t, func(w *world) {
		var last Outcome
		job := Job{ID: "job", Schedule: "@hourly", Run: taking(time.Hour), Logger: slog.New(slog.DiscardHandler), OnResult: func(r Result) {
			time.Sleep(time.Second)
			last = r.Outcome
		}}
		ctx, cancel := context.WithTimeout(w.t.Context(), 61*time.Minute)
		defer cancel()
		_ = Wrap(w.Node("a"), job).Serve(ctx)
		if last != Interrupted {
			w.t.Errorf("the last outcome is %q", last)
		}
	})
}

// fieldErrors is an error that cannot be compared with ==.
type fieldErrors []string

func (e fieldErrors) Error() string { return strings.Join(e, ", ") }

func TestOnResultGetsTheErrorValue(t *testing.T) {
	for name, c := range map[string]struct {
		run     func(context.Context) error
		matches func(error) bool
	}{
		"success": {taking(0), func(err error) bool { return err == nil }},
		"error": {
			func(context.Context) error { return fieldErrors{"no answer from postgres://app:hunter2@db/shop"} },
			func(err error) bool { return errors.As(err, new(fieldErrors)) && !errors.Is(err, ErrTimeout) },
		},
		"panic": {
			func(context.Context) error { panic("boom") },
			func(err error) bool {
				p, ok := errors.AsType[*highlander.PanicError](err)
				return ok && p.Value == "boom" && len(p.Stack) > 0
			},
		},
		"time-out": {
			func(ctx context.Context) error { <-ctx.Done(); return nil },
			func(err error) bool { return errors.Is(err, ErrTimeout) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				heard := make(chan Result, 1)
				w.serve("a", Job{Run: c.run, Timeout: time.Minute, Retries: 1, OnResult: func(r Result) { heard <- r }})
				r := <-heard
				if !c.matches(r.Err) || strings.Contains(fmt.Sprintf("%+v", r), "hunter2") {
					w.t.Errorf("the result is %+v", r)
				}
				if !slices.Contains([]Result{r}, r) { // == must not panic
					w.t.Error("the result differs from itself")
				}
			})
		})
	}
}

func TestOnResultGetsAnErrorForTheRunOfADeadNode(t *testing.T) {
	inWorld(t, func(w *world) {
		heard := make(chan Result, 1)
		w.serve("a", Job{Run: taking(time.Hour)})
		w.until("1h10m")
		w.serve("b", Job{OnResult: func(r Result) { heard <- r }})
		defer func(a highlander.Cluster) { _ = a.Close() }(w.Node("a"))
		w.Crash("a")
		if r := <-heard; !errors.Is(r.Err, ErrInterrupted) || r.Err.Error() != "the node died or lost the lease" {
			w.t.Errorf("the result is %+v", r)
		}
	})
}

func TestOnlyOnResultGetsTheIDAndTheLocalTick(t *testing.T) {
	inWorld(t, func(w *world) {
		heard := make(chan Result, 1)
		w.serve("a", Job{Schedule: "@monthly", Zone: time.FixedZone("JST", 9*60*60), Run: failing, OnResult: func(r Result) { heard <- r }})
		if r := <-heard; r.ID != "job" || r.Tick.Format(time.RFC3339) != "2000-02-01T00:00:00+09:00" {
			w.t.Errorf("the result is %+v", r)
		}

		status, err := NewClient(w.Node("a")).Status(w.t.Context(), "job")
		stored, _ := json.Marshal(status.Results)
		if err != nil || !strings.HasPrefix(string(stored), `[{"tick":"2000-01-31T15:00:00Z",`) || status.Results[0].Err != nil {
			w.t.Errorf("the status has %s, with the error %v", stored, err)
		}
	})
}
