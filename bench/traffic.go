package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/base/retry"
	"highlander/store"
)

// busyTrafficRows returns the rows of busyTraffic, for a server that is polled.
func busyTrafficRows() []measurement {
	const title = "bytes from the server to three nodes that run a job each second, beside "
	return []measurement{
		onOwnServer("traffic", title+"10 idle jobs", busyTraffic(10)),
		onOwnServer("traffic", title+"1,000 idle jobs", busyTraffic(1000)),
		onOwnServer("traffic", title+"10,000 idle jobs", busyTraffic(10_000)),
	}
}

// busyTraffic returns a figure: what a server sends to three nodes while one job runs every second,
// and so many others never do.
func busyTraffic(idle int) figure {
	return func(ctx context.Context, s *server) (string, error) {
		relay, url, err := s.behindRelay()
		if err != nil {
			return "", err
		}
		defer relay.close()

		var nodes []*store.Cluster
		for range 3 {
			node, err := openURL(url, store.WithLogger(quiet))
			if err != nil {
				return "", err
			}
			defer func() { _ = node.Close() }()
			nodes = append(nodes, node)
		}

		var serving sync.WaitGroup
		defer serving.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		for i, id := range newIDs(idle + 1) {
			job := cron.Job{ID: id, Schedule: "0 0 29 2 *", Logger: quiet, Run: func(context.Context) error { return nil }}
			if i == 0 {
				job.Schedule = "@every 1s"
			}
			for _, node := range nodes {
				serving.Go(func() { _ = cron.Wrap(node, job).Serve(ctx) })
			}
		}
		if err := awaitJobs(ctx, nodes[0], idle+1); err != nil {
			return "", err
		}

		retry.Sleep(ctx, settleTime)
		relay.resetCounts()
		if !retry.Sleep(ctx, sampleTime) {
			return "", context.Cause(ctx)
		}
		return fmt.Sprintf("%.0f kB/s", float64(relay.received.Load())/1000/sampleTime.Seconds()), nil
	}
}

// awaitJobs waits until so many jobs have saved their state, and have a next node.
func awaitJobs(ctx context.Context, c *store.Cluster, jobs int) error {
	isStarting := func(id highlander.IDStatus) bool { return id.Holder.Next == "" || len(id.Checkpoint) == 0 }
	for retry.Sleep(ctx, time.Second) {
		if report, err := c.Inspect(ctx); err == nil && len(slices.DeleteFunc(report.IDs, isStarting)) == jobs {
			return nil
		}
	}
	return context.Cause(ctx)
}
