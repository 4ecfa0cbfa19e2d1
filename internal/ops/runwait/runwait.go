// Package runwait implements "highlander cron trigger --wait". It follows one run through the reports of the cluster,
// so it needs nothing from the holder but the job's saved state.
package runwait

import (
	"context"
	"fmt"
	"strings"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/base/retry"
	"highlander/internal/crontab/cronline"
	"highlander/internal/ops/problems"
)

// Inspect returns a report of the cluster.
type Inspect func(context.Context) (highlander.Report, error)

// Trigger calls trigger, which must pass its context to cron.Client.Trigger, and returns a Follower of the new run.
// The Follower is nil if trigger was not called.
func Trigger(ctx context.Context, id string, trigger func(context.Context) error, inspect Inspect) (*Follower, error) {
	before, err := inspect(ctx)
	if err != nil {
		return nil, err
	}
	f := newFollower(id, before)
	return f, trigger(cronline.WithTriggered(ctx, &f.tick))
}

// Await polls until the run has its final result, and returns that result. Between polls, it calls show with a
// description of what it is waiting for.
func (f *Follower) Await(ctx context.Context, inspect Inspect, show func(progress string)) (cron.Result, error) {
	for pauses := (retry.Backoff{First: 50 * time.Millisecond, Max: time.Second}); ; {
		report, inspectErr := inspect(ctx)
		if isDone, err := f.observe(time.Now(), report, inspectErr); isDone || err != nil {
			return f.run, err
		}
		show(f.progress)
		if !pauses.Sleep(ctx) {
			return f.run, context.Cause(ctx)
		}
	}
}

// Describe returns the outcome of a run that has ended, with the error and the output of a failure.
func Describe(id string, run cron.Result) string {
	if run.Attempts == 0 {
		return id + " has not started: the run was stopped in the queue, or the next tick has replaced it"
	}

	text := fmt.Sprintf("%s %s on %s", id, strings.ReplaceAll(string(run.Outcome), "-", " "), problems.Host(run.Node))
	if run.Duration > 0 || run.Outcome != cron.Interrupted { // the duration is unknown if the node died
		text += fmt.Sprint(" after ", run.Duration.Round(time.Millisecond))
	}
	if run.Attempts > 1 {
		text += fmt.Sprint(", in attempt ", run.Attempts)
	}
	if run.Outcome.IsFailure() {
		text += ": " + run.Error + "\n" + run.Output
	}
	return strings.TrimSpace(text)
}
