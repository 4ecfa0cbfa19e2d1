package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"highlander"
	"highlander/internal/base/retry"
	"highlander/internal/fleet"
)

const (
	// outageNodes is how many nodes, each with a child of its own, go through an outage. Their
	// starts are spread over outageStagger, so that the outage hits them at different points
	// between two renewals. outageStagger equals the longest default renewal interval, which is
	// etcd's.
	outageNodes   = 12
	outageStagger = 5 * time.Second

	outageStep    = 500 * time.Millisecond // the resolution of the figure
	longestOutage = 30 * time.Second       // a child that outlasts it has found a way around the relay
)

// outage measures the longest outage of the server that stops no child.
type outage struct {
	begin   func(*relay) (resume func() error)
	compete fleet.Peer
}

// library is highlander with its default settings, as a peer.
func library(ctx context.Context, url, id string, child highlander.ServiceFunc) error {
	return serveAll(ctx, url, child, []string{id})
}

// measure first lets an outage last until all children have stopped, which gives an upper bound.
// It then tries shorter outages, which have to end early enough for every node to recover.
func (o outage) measure(ctx context.Context, s *server) (string, error) {
	stops, err := o.try(ctx, s, longestOutage, longestOutage, outageNodes)
	if err != nil {
		return "", err
	}
	if len(stops) < outageNodes {
		return "", fmt.Errorf("%d children still run after an outage of %v", outageNodes-len(stops), longestOutage)
	}

	// The result is usually just below the bound, so the search takes growing steps down from
	// there, and bisects once they are large.
	survived, fatal := time.Duration(0), stops[0].Truncate(outageStep)+outageStep
	watchFor := stops[len(stops)-1] + time.Second
	for drop := outageStep; fatal-survived > outageStep; drop *= 2 {
		length := max(fatal-drop, ((survived + fatal) / 2).Truncate(outageStep))
		stops, err := o.try(ctx, s, length, watchFor, 1)
		switch {
		case err != nil:
			return "", err
		case len(stops) == 0:
			survived = length
		default:
			fatal = length
		}
	}
	return fmt.Sprintf("%.1f s", survived.Seconds()), nil
}

// try runs new nodes through an outage of the given length. It returns how long after its start
// each child stopped, once there are enough of these times or watchFor has passed.
func (o outage) try(ctx context.Context, s *server, length, watchFor time.Duration, enough int) (stops []time.Duration, err error) {
	r, url, err := s.behindRelay()
	if err != nil {
		return nil, err
	}
	defer r.close()
	g := newGroup(ctx)
	defer g.close()
	stopped, err := o.startNodes(g, url)
	if err != nil {
		return nil, err
	}

	begin, resume := time.Now(), o.begin(r)
	defer func() {
		if resume != nil {
			_ = resume() // only so that the nodes can leave
		}
	}()
	over, watched := time.After(length), time.After(watchFor)
	for len(stops) < enough {
		select {
		case <-stopped:
			stops = append(stops, time.Since(begin))
		case <-over:
			if err, resume = resume(), nil; err != nil {
				return nil, err
			}
		case <-watched:
			return stops, nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	return stops, nil
}

// startNodes returns when all children run. The channel gets an element for each one that stops.
func (o outage) startNodes(g *group, url string) (stopped <-chan struct{}, err error) {
	started, stops := make(chan struct{}), make(chan struct{}, outageNodes)
	for _, id := range newIDs(outageNodes) {
		g.running.Go(func() {
			stop := sync.OnceFunc(func() { stops <- struct{}{} })
			defer stop() // client-go returns when it has lost the lease
			err := o.compete(g.ctx, url, id, func(ctx context.Context) error {
				defer stop()
				return announce(started)(ctx)
			})
			if err != nil {
				g.cancel(err)
			}
		})
		retry.Sleep(g.ctx, outageStagger/outageNodes)
	}
	return stops, g.await(started, outageNodes)
}
