package etcd

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/connectivity"

	"highlander/internal/base/retry"
	"highlander/internal/connect/redial"
)

const (
	// probeInterval is the time between two probes of the member in use.
	probeInterval = time.Second

	// probePatience is how long a probe may take before the node also looks for another member.
	probePatience = time.Second
)

// members keeps one connection to a member that works.
type members struct {
	dialer   dialer
	probeKey string
	log      *slog.Logger

	connecting chan struct{}              // has room for one, so that callers of connect share a search
	current    atomic.Pointer[connection] // nil at first; it may have ended
	running    sync.WaitGroup             // a goroutine for each connection that was put to use
}

// connect returns the connection in use, and makes a new one if that has ended.
func (m *members) connect(ctx context.Context) (*connection, error) {
	select {
	case m.connecting <- struct{}{}:
		defer func() { <-m.connecting }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if c := m.current.Load(); c != nil && !c.hasEnded() {
		return c, nil
	}
	c, err := m.search(ctx)
	if err != nil {
		return nil, err
	}
	m.use(c)
	return c, nil
}

// search returns a new connection to the first member that answers a probe. The previous member
// comes last, and is still worth a try: its name may have moved to another address.
func (m *members) search(ctx context.Context) (*connection, error) {
	endpoints := slices.Clone(m.dialer.endpoints())
	if len(endpoints) == 0 {
		return nil, errors.New("the etcd client has no endpoints")
	}
	rand.Shuffle(len(endpoints), func(i, j int) { endpoints[i], endpoints[j] = endpoints[j], endpoints[i] })
	if previous := m.current.Load(); previous != nil {
		if i := slices.Index(endpoints, previous.endpoint); i >= 0 {
			endpoints = append(slices.Delete(endpoints, i, i+1), previous.endpoint)
		}
	}

	ctx, cancel := context.WithTimeout(ctx, redial.Limit)
	defer cancel()
	found, errs := redial.Race[*connection]{
		Hosts:    len(endpoints),
		Interval: redial.Stagger(len(endpoints)),
		Try:      func(ctx context.Context, i int) (*connection, error) { return m.try(ctx, endpoints[i]) },
		Discard:  func(late *connection) { late.release() },
	}.Run(ctx)
	if errs != nil {
		// A member that rejects the client says more than one that is down.
		return nil, errs[max(0, slices.IndexFunc(errs, func(err error) bool { return !isDown(err) }))]
	}
	return found, nil
}

// try returns a new connection to a member if that answers a probe.
func (m *members) try(ctx context.Context, endpoint string) (*connection, error) {
	c, err := m.dialer.dial(endpoint)
	if err != nil {
		return nil, err
	}
	if err := c.probe(ctx, m.probeKey); err != nil {
		c.release()
		return nil, err
	}
	// gRPC may deliver an answer before it reports the connection as ready, and use ends a
	// connection that is not ready.
	c.grpc.WaitForStateChange(ctx, connectivity.Connecting)
	return c, nil
}

// use makes c the connection in use, and ends the previous one.
func (m *members) use(c *connection) {
	c.life, c.end = context.WithCancel(context.Background())

	// The client would reconnect by itself, and resume its watch. If etcd was restored from a
	// backup meanwhile, that would miss writes.
	m.running.Go(func() {
		c.grpc.WaitForStateChange(c.life, connectivity.Ready)
		c.end()
		c.release()
	})
	if previous := m.current.Swap(c); previous != nil {
		previous.end()
	}
}

// supervise probes the member of c until ctx is done, or until it has ended c.
func (m *members) supervise(ctx context.Context, c *connection) {
	for retry.Sleep(ctx, probeInterval) {
		switch answered := m.probeOrSearch(ctx, c); {
		case answered == c:
		case answered != nil:
			m.log.Info("a member of etcd does not answer; using a new connection", "from", c.endpoint, "to", answered.endpoint)
			m.use(answered)
			return
		case ctx.Err() == nil: // the node must not go on trusting a watch that is dead
			c.end()
			return
		}
	}
}

// probeOrSearch returns the connection that answers first: c, or a new one. So a node stays with
// its member while all of them are slow. It returns nil if none answers in time.
func (m *members) probeOrSearch(ctx context.Context, c *connection) *connection {
	ctx, stop := context.WithTimeout(ctx, redial.Limit)
	var works atomic.Bool
	var probing sync.WaitGroup
	defer probing.Wait()
	defer stop()
	probing.Go(func() {
		if c.probe(ctx, m.probeKey) == nil {
			works.Store(true)
			stop()
		}
	})

	for retry.Sleep(ctx, probePatience) {
		if other, err := m.search(ctx); err == nil {
			return other
		}
	}
	if works.Load() {
		return c
	}
	return nil
}

// close ends the connection. No other method may run.
func (m *members) close() {
	if c := m.current.Load(); c != nil {
		c.end()
	}
	m.running.Wait()
}
