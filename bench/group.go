package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"strings"
	"sync"

	"highlander"
	"highlander/store"
)

var quiet = slog.New(slog.DiscardHandler)

// newIDs returns ids that nobody has had.
func newIDs(n int) []string {
	ids, round := make([]string, n), strings.ToLower(rand.Text()[:8])
	for i := range ids {
		ids[i] = fmt.Sprintf("bench-%s-%d", round, i)
	}
	return ids
}

// group runs nodes in this process, for figures that do not depend on separate processes.
type group struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	running sync.WaitGroup
}

func newGroup(ctx context.Context) *group {
	g := &group{}
	g.ctx, g.cancel = context.WithCancelCause(ctx)
	return g
}

// start starts a node with the default settings that competes for ids.
func (g *group) start(url string, child highlander.ServiceFunc, ids ...string) {
	g.running.Go(func() {
		if err := serveAll(g.ctx, url, child, ids); g.ctx.Err() == nil {
			g.cancel(err)
		}
	})
}

// await receives n times from events.
func (g *group) await(events <-chan struct{}, n int) error {
	for range n {
		select {
		case <-events:
		case <-g.ctx.Done():
			return context.Cause(g.ctx)
		}
	}
	return nil
}

func (g *group) close() {
	g.cancel(nil)
	g.running.Wait()
}

// serveAll is one node that competes for ids, until ctx ends or one of them fails.
func serveAll(ctx context.Context, url string, child highlander.ServiceFunc, ids []string, opts ...highlander.Option) error {
	cluster, err := openURL(url, store.WithLogger(quiet))
	if err != nil {
		return err
	}
	defer func() { _ = cluster.Close() }()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	opts = append([]highlander.Option{highlander.WithLogger(quiet)}, opts...)
	var serving sync.WaitGroup
	for _, id := range ids {
		serving.Go(func() {
			cancel(highlander.Wrap(cluster, highlander.ChildSpec{ID: id, Service: child}, opts...).Serve(ctx))
		})
	}
	serving.Wait()
	return context.Cause(ctx)
}

// announce returns a child that reports each start on started, and runs until it is told to stop.
func announce(started chan<- struct{}) highlander.ServiceFunc {
	return func(ctx context.Context) error {
		select {
		case started <- struct{}{}:
		case <-ctx.Done():
		}
		<-ctx.Done()
		return nil
	}
}
