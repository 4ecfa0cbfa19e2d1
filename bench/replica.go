package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/gossip"
	"highlander/internal/base/retry"
	"highlander/store"
)

// replicaSet is a cluster of nodes in this process. One goroutine at a time uses it.
type replicaSet struct {
	ctx      context.Context // ends when a singleton fails
	fail     context.CancelCauseFunc
	url      string // empty for the embedded cluster
	label    string
	stateDir string // if set, each embedded node has a state folder in it
	replicas []*replica
	starts   atomic.Int64 // of all children
}

// replica is one node of a replicaSet.
type replica struct {
	highlander.Cluster
	set     *replicaSet
	ctx     context.Context
	cancel  context.CancelFunc
	serving sync.WaitGroup
	running atomic.Int64 // children
}

func newReplicaSet(ctx context.Context, s *server) *replicaSet {
	set := &replicaSet{url: s.url, label: "bench-" + rand.Text()}
	set.ctx, set.fail = context.WithCancelCause(ctx)
	return set
}

// add starts a node that competes for nothing yet.
func (s *replicaSet) add() (*replica, error) {
	cluster, err := s.open()
	if err != nil {
		return nil, err
	}
	r := &replica{Cluster: cluster, set: s}
	r.ctx, r.cancel = context.WithCancel(s.ctx)
	s.replicas = append(s.replicas, r)
	return r, nil
}

func (s *replicaSet) open() (highlander.Cluster, error) {
	if s.url != "" {
		return openURL(s.url, store.WithLogger(quiet))
	}
	port, err := gossip.Listen("127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	config := gossip.Config{Label: s.label, Port: port, Expect: 1, Logger: quiet}
	if s.stateDir != "" {
		config.State = filepath.Join(s.stateDir, strconv.Itoa(len(s.replicas)))
	}
	if len(s.replicas) > 0 {
		config.Join = []string{s.replicas[0].Cluster.(*gossip.Cluster).Addr()}
		config.Expect = 2
	}
	return gossip.Join(s.ctx, config)
}

// fill starts three nodes that compete for ids. The first gets all of them; the others start a
// second apart. It returns when each id has a next node.
func (s *replicaSet) fill(ids []string, opts ...highlander.Option) error {
	for range 3 {
		r, err := s.add()
		if err != nil {
			return err
		}
		for _, id := range ids {
			r.serve(id, highlander.ServiceFunc(r.idle), opts...)
		}
		if err := s.await("all children to run", func() bool { return s.running() == len(ids) }); err != nil {
			return err
		}
		retry.Sleep(s.ctx, time.Second)
	}
	return s.await("each id to have a next node", func() bool {
		holders, _ := s.replicas[2].Holders(s.ctx)
		heirs := 0
		for _, holder := range holders {
			if holder.Next != "" {
				heirs++
			}
		}
		return heirs >= len(ids)
	})
}

func (s *replicaSet) running() (sum int) {
	for _, r := range s.replicas {
		sum += int(r.running.Load())
	}
	return sum
}

// await polls until done returns true.
func (s *replicaSet) await(what string, done func() bool) error {
	for !done() {
		if !retry.Sleep(s.ctx, 100*time.Millisecond) {
			return fmt.Errorf("waiting for %s: %w", what, context.Cause(s.ctx))
		}
	}
	return nil
}

// settle lets the work of the start end, and collects its garbage.
func (s *replicaSet) settle() error {
	retry.Sleep(s.ctx, settleTime)
	runtime.GC()
	return context.Cause(s.ctx)
}

// close closes the nodes first, so that they hand nothing over.
func (s *replicaSet) close() {
	var closing sync.WaitGroup
	for _, r := range s.replicas {
		closing.Go(func() {
			_ = r.Close()
			r.stop()
		})
	}
	closing.Wait()
	s.fail(nil)
}

// serve competes for an id until the node stops.
func (r *replica) serve(id string, child highlander.Service, opts ...highlander.Option) *highlander.Singleton {
	opts = append([]highlander.Option{highlander.WithLogger(quiet)}, opts...)
	singleton := highlander.Wrap(r.Cluster, highlander.ChildSpec{ID: id, Service: child}, opts...)
	r.serving.Go(func() {
		if err := singleton.Serve(r.ctx); r.ctx.Err() == nil {
			r.set.fail(err)
		}
	})
	return singleton
}

// idle is a child that does nothing.
func (r *replica) idle(ctx context.Context) error {
	r.set.starts.Add(1)
	r.running.Add(1)
	defer r.running.Add(-1)
	<-ctx.Done()
	return nil
}

// stop stops the children, and then the node.
func (r *replica) stop() {
	r.cancel()
	r.serving.Wait()
	_ = r.Close()
}
