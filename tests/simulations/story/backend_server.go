package story

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/internal/base/retry"
	"highlander/internal/connect/servererr"
	"highlander/internal/hooks"
	"highlander/internal/test/suite"
	"highlander/store"
	"highlander/store/storetest"
)

// server is the backend of package store.
type server struct {
	*storetest.Server
	config   Cluster
	recorder *recorder
	mirror   *mirror // nil unless the nodes poll

	stopNeighbours func()

	switchOvers atomic.Int32
	blockage    atomic.Pointer[blockage] // nil while writes pass
}

// serverNode is a node of a server. Like a node of highlandertest, it stands for a process.
type serverNode struct {
	*store.Cluster
	client *storetest.Client
	start  time.Time
}

// ProcessStart returns the time that highlander.WithPriorityNewest uses.
func (n *serverNode) ProcessStart() time.Time { return n.start }

func newServer(c Cluster, r *recorder) *server {
	s := &server{Server: storetest.NewServer(), config: c, recorder: r}
	if c.Kind == Polling {
		s.mirror = newMirror(s.Open())
	}
	s.stopNeighbours = s.startNeighbours()
	return s
}

// startNeighbours starts the nodes of [Cluster.Neighbours].
func (s *server) startNeighbours() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for i, ttl := range s.config.Neighbours {
		running.Go(func() {
			n, _ := s.joinWith(fmt.Sprint("neighbour", i), ttl)
			defer func() { _ = n.Close() }() // it fails during an outage
			if !retry.Sleep(ctx, time.Duration(i)*second) {
				return
			}
			idle := highlander.ServiceFunc(func(ctx context.Context) error {
				<-ctx.Done()
				return nil
			})
			_ = highlander.Wrap(n, highlander.ChildSpec{ID: "neighbour", Service: idle}, highlander.WithLogger(suite.Logger())).Serve(ctx) // it ends with ctx
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}

func (s *server) join(_ context.Context, name string) (highlander.Cluster, func()) {
	return s.joinWith(name, s.config.ttl())
}

func (s *server) joinWith(name string, ttl time.Duration) (_ highlander.Cluster, crash func()) {
	client := s.Open()
	var records store.Store = client
	if s.mirror != nil {
		records = store.NewPoller(source{client, s.mirror}, 0)
	}

	cluster, err := store.New(&distantStore{Store: records, client: client, server: s}, store.Options{
		Name:    name,
		TTL:     ttl,
		RideOut: s.config.RideOut,
		Logger:  suite.Logger(),
		Clock:   func() time.Duration { return time.Duration(time.Now().UnixNano()) },
	})
	if err != nil {
		panic(err) // the story has an invalid name or TTL
	}
	return &serverNode{cluster, client, time.Now()}, func() {
		client.CutSend()
		client.CutReceive()
	}
}

func (*server) sharesNames() bool { return true }

func (s *server) operator() (highlander.Cluster, func()) {
	n, _ := s.join(context.Background(), "operator")
	return n, func() { _ = n.Close() }
}

// refuse fails all requests until allow is called.
func (s *server) refuse() (allow func()) {
	resume := s.Refuse(errors.New("connection refused"))
	return func() {
		resume()
		if s.mirror != nil {
			s.mirror.watch()
		}
	}
}

// blockage keeps the server from committing writes, while it answers reads.
type blockage struct {
	cause servererr.Cause
	over  chan struct{}
}

// block holds up all writes until unblock is called.
func (s *server) block(cause servererr.Cause) (unblock func()) {
	b := &blockage{cause, make(chan struct{})}
	s.blockage.Store(b)
	return func() {
		s.blockage.Store(nil)
		close(b.over)
	}
}

// await waits for the end of the blockage. A slow server says nothing, and others soon state the cause.
func (b *blockage) await(ctx context.Context) error {
	var stated <-chan time.Time
	if b.cause != servererr.Slow {
		stated = time.After(time.Second)
	}
	select {
	case <-b.over:
		return nil
	case <-stated:
		return servererr.Mark(errors.New("the write was given up"), b.cause)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// recordRest adds the rest that a renewal states to the journal. It ignores other records.
func (s *server) recordRest(r store.Record) {
	if !strings.HasPrefix(r.Key, store.SessionPrefix) || !strings.Contains(r.Value, `"rest_ms"`) {
		return
	}
	var session struct {
		Node  string
		Ended bool
		Crowd struct {
			Rest int64 `json:"rest_ms"`
		}
	}
	if err := json.Unmarshal([]byte(r.Value), &session); err != nil {
		panic(err) // package store writes sessions as JSON
	}
	if !session.Ended {
		rest := Rest{Span{now(), now() + time.Duration(session.Crowd.Rest)*time.Millisecond}, session.Node}
		s.recorder.record(func(j *Journal) { j.Rests = append(j.Rests, rest) })
	}
}

func (s *server) close() {
	s.stopNeighbours()
	if s.mirror != nil {
		s.mirror.stop()
	}
}

// distantStore adds latency to a store, so that events can fall between a write and its report. After
// a switch-over, it says that the server may have lost writes.
type distantStore struct {
	store.Store
	client *storetest.Client // the client that Store wraps
	server *server
	term   atomic.Int32 // the switch-overs before the last watch, plus one; zero before the first watch
}

// Swap implements [store.Store].
func (s *distantStore) Swap(ctx context.Context, records ...store.Record) error {
	time.Sleep(s.server.config.Latency)
	if b := s.server.blockage.Load(); b != nil {
		if err := b.await(ctx); err != nil {
			return err
		}
	}
	for _, r := range records {
		s.server.recordRest(r)
	}
	return s.Store.Swap(ctx, records...)
}

// Server implements [hooks.Prober]. A simulated switch-over fences the former primary, so a probe never finds a
// second primary.
func (s *distantStore) Server() string { return fmt.Sprint("primary ", s.term.Load()) }

// Credential implements [hooks.Prober].
func (*distantStore) Credential(context.Context) string { return "" }

// Probe implements [hooks.Prober]. It makes an empty write, so that faults of the node's link and of the server
// affect the probe too.
func (s *distantStore) Probe(ctx context.Context, moveTo func(hooks.Answer) bool) error {
	time.Sleep(2 * s.server.config.Latency)
	if err := s.client.Swap(ctx); err != nil {
		return err
	}
	moveTo(hooks.Answer{Server: s.Server()})
	return nil
}

// CrowdSize implements [hooks.CrowdSizer].
func (s *distantStore) CrowdSize() hooks.CrowdSize { return s.server.config.CrowdSize }

// Watch implements [store.Store].
func (s *distantStore) Watch(ctx context.Context, tell func(store.Changes)) error {
	return s.Store.Watch(ctx, func(changes store.Changes) {
		if changes.All {
			term := s.server.switchOvers.Load() + 1
			before := s.term.Swap(term)
			changes.Forgot = before != 0 && before != term
		}
		time.Sleep(s.server.config.Latency)
		tell(changes)
	})
}
