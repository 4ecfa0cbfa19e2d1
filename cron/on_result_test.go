package cron

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"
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
