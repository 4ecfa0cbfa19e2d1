package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"highlander"
	"highlander/internal/base/retry"
	"highlander/internal/fleet"
	"highlander/store"
)

const (
	settleTime   = 3 * time.Second // from the start of the nodes to the start of a sample
	sampleTime   = 6 * time.Second
	manyReplicas = 30
)

// idleTraffic returns a figure: what two nodes exchange with a server that they poll, while a
// third one holds so many ids. One waits for all of them; the other only watches, so it renews nothing.
func idleTraffic(ids int) figure {
	return func(ctx context.Context, s *server) (string, error) {
		standby, standbyURL, err := s.behindRelay()
		if err != nil {
			return "", err
		}
		defer standby.close()
		watcher, watcherURL, err := s.behindRelay()
		if err != nil {
			return "", err
		}
		defer watcher.close()

		g := newGroup(ctx)
		defer g.close()
		names, started := newIDs(ids), make(chan struct{})
		g.start(s.url, announce(started), names...)
		if err := g.await(started, ids); err != nil {
			return "", err
		}
		g.start(standbyURL, announce(started), names...)
		watching, err := openURL(watcherURL, store.WithLogger(quiet))
		if err != nil {
			return "", err
		}
		defer func() { _ = watching.Close() }()
		if err := awaitHeirs(g.ctx, watching, ids); err != nil {
			return "", err
		}

		retry.Sleep(g.ctx, settleTime)
		watcher.resetCounts()
		standby.resetCounts()
		if !retry.Sleep(g.ctx, sampleTime) {
			return "", context.Cause(g.ctx)
		}
		return fmt.Sprintf("polling alone: %s; a standby, with its renewals: %s", watcher.perPoll(), standby.perPoll()), nil
	}
}

// awaitHeirs waits until so many ids have a holder and a next node.
func awaitHeirs(ctx context.Context, c *store.Cluster, ids int) error {
	for retry.Sleep(ctx, store.DefaultPollInterval) {
		holders, err := c.Holders(ctx)
		if err != nil {
			return err
		}
		if len(slices.DeleteFunc(holders, func(h highlander.Holder) bool { return h.Next == "" })) == ids {
			return nil
		}
	}
	return context.Cause(ctx)
}

func (r *relay) resetCounts() {
	r.requests.Store(0)
	r.waited.Store(0)
	r.bytes.Store(0)
	r.received.Store(0)
}

// perPoll describes the traffic of sampleTime, per poll interval.
func (r *relay) perPoll() string {
	const polls = float64(sampleTime / store.DefaultPollInterval)
	requests := r.requests.Load()
	return fmt.Sprintf("%.1f round trips of %s, %.0f bytes",
		float64(requests)/polls, fleet.Format(time.Duration(r.waited.Load()/max(1, requests))), float64(r.bytes.Load())/polls)
}

// connections returns a figure: how many connections PostgreSQL has while manyReplicas compete
// for one id. params is appended to their URL.
func connections(params string) figure {
	return func(ctx context.Context, s *server) (string, error) {
		conn, err := pgx.Connect(ctx, s.url)
		if err != nil {
			return "", err
		}
		defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()

		g := newGroup(ctx)
		defer g.close()
		id, started := newIDs(1)[0], make(chan struct{})
		for range manyReplicas {
			g.start(s.url+params, announce(started), id)
		}
		if err := g.await(started, 1); err != nil {
			return "", err
		}
		retry.Sleep(g.ctx, settleTime)

		const others = "select count(*) from pg_stat_activity where usename = current_user and pid <> pg_backend_pid()"
		var counts []int
		for end := time.Now().Add(sampleTime); time.Now().Before(end); retry.Sleep(g.ctx, 100*time.Millisecond) {
			var n int
			if err := conn.QueryRow(g.ctx, others).Scan(&n); err != nil {
				return "", cmp.Or(context.Cause(g.ctx), err)
			}
			counts = append(counts, n)
		}
		slices.Sort(counts)
		return fmt.Sprintf("%d, at most %d", counts[len(counts)/2], counts[len(counts)-1]), nil
	}
}
