package fleet

import (
	"context"
	"math/rand/v2"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/base/retry"
)

// serveJob competes for a scheduled job whose runs take about a second, long enough for somebody
// to kill the node during one. Started and Stopped are those of the job's singleton, not of a run.
func (n *node) serveJob(ctx context.Context, cluster highlander.Cluster, id, schedule string) error {
	job := cron.Job{ID: id, Schedule: schedule, Logger: quiet, Run: func(ctx context.Context) error {
		retry.Sleep(ctx, 500*time.Millisecond+rand.N(time.Second))
		return ctx.Err()
	}}
	return cron.Wrap(cluster, job, highlander.WithObserver(func(e highlander.Event) {
		switch e.Kind {
		case highlander.EventStarted:
			n.tell(Event{Kind: Started, ID: id})
		case highlander.EventStopped, highlander.EventFailed:
			n.tell(Event{Kind: Stopped, ID: id})
		}
	})).Serve(ctx)
}
