package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/gossip"
	"highlander/internal/fleet"
)

// cronRows returns the rows for scheduled jobs that every cluster has.
func cronRows() []measurement {
	return []measurement{
		{name: "cron", title: "from a tick to the start of its run", figure: tickLatency{jobs: 1, ticks: 30, period: time.Second}.measure, ownServer: true},
		{name: "cron-1000", title: "from a tick of 1,000 jobs to the start of the last run", figure: tickLatency{jobs: 1000, ticks: 5, period: 10 * time.Second}.measure, ownServer: true},
	}
}

// tickLatency measures how long after a tick all jobs have started. Three nodes in this process
// serve all of them.
type tickLatency struct {
	jobs, ticks int
	period      time.Duration
}

// runStart is the start of one run.
type runStart struct {
	tick time.Time
	late time.Duration
}

func (l tickLatency) measure(ctx context.Context, s *server) (string, error) {
	ids := newIDs(l.jobs)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var clusters []highlander.Cluster
	for range 3 {
		cluster, err := joinCluster(ctx, s.url, ids[0])
		if err != nil {
			return "", err
		}
		defer func() { _ = cluster.Close() }()
		clusters = append(clusters, cluster)
	}

	starts := make(chan runStart, l.jobs)
	job := cron.Job{Schedule: fmt.Sprintf("@every %v", l.period), Logger: quiet, Run: func(ctx context.Context) error {
		tick := cron.TickOf(ctx)
		select {
		case starts <- runStart{tick: tick, late: time.Since(tick)}:
		case <-ctx.Done():
		}
		return nil
	}, Drain: -1}
	var serving sync.WaitGroup
	defer serving.Wait()
	defer cancel()
	for _, cluster := range clusters {
		for _, job.ID = range ids {
			scheduler := cron.Wrap(cluster, job)
			serving.Go(func() { _ = scheduler.Serve(ctx) })
		}
	}

	times, err := l.collect(ctx, starts)
	if err != nil {
		return "", err
	}
	slices.Sort(times)
	return fmt.Sprintf("%s (the slowest of %d ticks: %s)", fleet.Format(times[len(times)/2]), len(times), fleet.Format(slices.Max(times))), nil
}

// collect returns the delay of the last run of each tick. It begins after the first tick at which
// all jobs have run, as they are being deployed until then.
func (l tickLatency) collect(ctx context.Context, starts <-chan runStart) ([]time.Duration, error) {
	var times []time.Duration
	var deployed time.Time
	count, latest := map[int64]int{}, map[int64]time.Duration{}
	for len(times) < l.ticks {
		var start runStart
		select {
		case start = <-starts:
		case <-ctx.Done():
			return nil, fmt.Errorf("waiting for a tick at which all jobs run: %w", context.Cause(ctx))
		}

		tick := start.tick.Unix()
		count[tick]++
		latest[tick] = max(latest[tick], start.late)
		switch {
		case count[tick] < l.jobs:
		case deployed.IsZero():
			deployed = start.tick
		case start.tick.Sub(deployed) != time.Duration(len(times)+1)*l.period:
			return nil, fmt.Errorf("some jobs did not run at the tick before %v", start.tick)
		default:
			times = append(times, latest[tick])
		}
	}
	return times, nil
}

// joinCluster joins the cluster on a server, or else the embedded one with a label.
func joinCluster(ctx context.Context, url, label string) (highlander.Cluster, error) {
	if url == "" {
		return gossip.Join(ctx, gossip.Config{Label: label, Logger: quiet})
	}
	return openServer(url, "")
}
