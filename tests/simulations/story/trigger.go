package story

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/ops/runwait"
)

// triggerAndWait triggers a job through n. An operator then waits for the run, while the story goes on.
func (w *world) triggerAndWait(ctx context.Context, n highlander.Cluster, a Request) error {
	from, id := now(), a.ID
	trigger := func(ctx context.Context) error {
		if a.PastTick {
			return cron.NewClient(n).TriggerTick(ctx, id, w.newPastTick())
		}
		return cron.NewClient(n).Trigger(ctx, id)
	}
	follower, err := runwait.Trigger(ctx, id, trigger, n.Inspect)
	if err != nil {
		return err
	}

	wait := &Wait{Span: Span{now(), Never}, ID: id, Asked: Span{from, now()}, IsForPastTick: a.PastTick}
	w.record(func(j *Journal) { j.Waits = append(j.Waits, wait) })
	w.running.Go(func() {
		inspect, done := w.inspector()
		defer done()
		result, err := follower.Await(w.ctx, inspect, func(string) {})
		w.record(func(*Journal) { wait.To, wait.Result, wait.Err = now(), result, err })
	})
	return nil
}

// newPastTick returns a tick of every schedule that no run has had yet, and notes it in the journal.
func (w *world) newPastTick() (tick time.Time) {
	w.record(func(j *Journal) {
		j.PastTicks = append(j.PastTicks, now()+time.Nanosecond) // never the time of a tick
		tick = epoch.Add(-time.Duration(len(j.PastTicks)) * time.Hour)
	})
	return tick
}

// inspector returns a function that inspects the cluster as the command does: through one connection to a
// server, or through any node of an embedded cluster.
func (w *world) inspector() (inspect runwait.Inspect, done func()) {
	e, isEmbedded := w.backend.(*embedded)
	if !isEmbedded {
		n, done := w.backend.operator()
		return func(ctx context.Context) (highlander.Report, error) { return inspectInTime(ctx, n) }, done
	}
	return func(ctx context.Context) (highlander.Report, error) {
		if nodes := e.steadyNodes(); len(nodes) > 0 {
			return inspectInTime(ctx, nodes[rand.N(len(nodes))])
		}
		return highlander.Report{}, errors.New("no node answers")
	}, func() {}
}

func inspectInTime(ctx context.Context, n highlander.Cluster) (highlander.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return n.Inspect(ctx)
}
