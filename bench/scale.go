package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"time"

	"highlander"
	"highlander/internal/base/retry"
	"highlander/internal/fleet"
)

const (
	handOvers = 21
	idleTime  = 10 * time.Second // two renewals of each session, with the default TTL
	joinLimit = 45 * time.Second // for all nodes of manyNodes
)

var errSlowJoin = errors.New("the nodes take too long to join")

// handOverBeside returns a figure: the hand-over of one id while three nodes compete for others.
func handOverBeside(others int) figure {
	return func(ctx context.Context, s *server) (string, error) {
		set := newReplicaSet(ctx, s)
		defer set.close()
		if err := set.fill(newIDs(others)); err != nil {
			return "", err
		}
		p, err := startProbe(set)
		if err != nil {
			return "", err
		}
		return p.measure()
	}
}

// idleCPU returns a figure: the CPU time of three nodes that compete for so many ids.
func idleCPU(ids int) figure {
	return func(ctx context.Context, s *server) (string, error) {
		set := newReplicaSet(ctx, s)
		defer set.close()
		if err := set.fill(newIDs(ids)); err != nil {
			return "", err
		}
		if err := set.settle(); err != nil {
			return "", err
		}
		return cpuShare(set.ctx)
	}
}

// manyNodes returns a figure: the idle CPU time and the hand-over of so many nodes with one id.
// If they are too many for this machine, it says how many have joined.
func manyNodes(nodes int) figure {
	return func(ctx context.Context, s *server) (string, error) {
		set := newReplicaSet(ctx, s)
		defer set.close()
		limit := time.AfterFunc(joinLimit, func() { set.fail(errSlowJoin) })
		defer limit.Stop()
		for range nodes {
			_, err := set.add()
			if errors.Is(err, errSlowJoin) {
				return fmt.Sprintf("only %d have joined after %v", len(set.replicas), joinLimit), nil
			}
			if err != nil {
				return "", err
			}
		}
		limit.Stop()
		p, err := startProbe(set)
		if err != nil {
			return "", err
		}
		cpu, err := cpuShare(set.ctx)
		if err != nil {
			return "", err
		}
		handOver, err := p.measure()
		return fmt.Sprintf("idle, all together: %s; hand-over: %s", cpu, handOver), err
	}
}

// cpuShare returns how much CPU time this process uses within idleTime.
func cpuShare(ctx context.Context) (string, error) {
	before := cpuTime(os.Getpid())
	retry.Sleep(ctx, idleTime)
	used := cpuTime(os.Getpid()) - before
	return fmt.Sprintf("%.2f %% of a core", 100*used.Seconds()/idleTime.Seconds()), context.Cause(ctx)
}

// liveMemory returns a figure: the heap and stacks per id and node, if three nodes compete for so
// many ids and log at level info.
func liveMemory(ids int) figure {
	return func(ctx context.Context, s *server) (string, error) {
		names := newIDs(ids)
		before := liveStats()
		set := newReplicaSet(ctx, s)
		defer set.close()
		if err := set.fill(names, highlander.WithLogger(slog.New(slog.NewTextHandler(io.Discard, nil)))); err != nil {
			return "", err
		}
		if err := set.settle(); err != nil {
			return "", err
		}
		after := liveStats()

		each := func(before, after uint64) float64 { return (float64(after) - float64(before)) / float64(3*ids) / 1000 }
		heap, stacks := each(before.HeapAlloc, after.HeapAlloc), each(before.StackInuse, after.StackInuse)
		return fmt.Sprintf("%.1f kB: %.1f of heap, %.1f of stacks", heap+stacks, heap, stacks), nil
	}
}

func liveStats() (stats runtime.MemStats) {
	for range 3 { // each collection halves the stacks that are too large
		runtime.GC()
	}
	runtime.ReadMemStats(&stats)
	return stats
}

// probe is one id for which all nodes of a set compete.
type probe struct {
	set        *replicaSet
	id         string
	singletons []*highlander.Singleton // by replica
	events     chan probeEvent         // starts and ends, in turns
}

type probeEvent struct {
	replica int
	at      time.Time
}

// startProbe returns when the child runs and the set has settled.
func startProbe(set *replicaSet) (*probe, error) {
	// Each node may also get the id once while the set closes.
	p := &probe{set: set, id: newIDs(1)[0], events: make(chan probeEvent, 2*(handOvers+len(set.replicas)))}
	for i, r := range set.replicas {
		p.singletons = append(p.singletons, r.serve(p.id, highlander.ServiceFunc(func(ctx context.Context) error {
			p.events <- probeEvent{i, time.Now()}
			<-ctx.Done()
			p.events <- probeEvent{i, time.Now()}
			return nil
		})))
	}
	if err := set.await("the child to run", func() bool { return len(p.events) > 0 }); err != nil {
		return nil, err
	}
	return p, set.settle()
}

// measure moves the id, and returns the times from the end of the child to its start elsewhere.
func (p *probe) measure() (string, error) {
	var times []time.Duration
	for start := <-p.events; len(times) < handOvers; {
		holder := p.set.replicas[start.replica]
		retry.Sleep(p.set.ctx, 100*time.Millisecond)
		err := p.set.await("a node to be next", func() bool {
			h, err := holder.Lookup(p.set.ctx, p.id)
			return err == nil && h.Next != ""
		})
		if err != nil {
			return "", err
		}
		if err := p.singletons[start.replica].Move(p.set.ctx); err != nil {
			return "", err
		}

		end := <-p.events
		select {
		case start = <-p.events:
		case <-p.set.ctx.Done():
			return "", context.Cause(p.set.ctx)
		}
		if start.replica != end.replica {
			times = append(times, start.at.Sub(end.at))
		}
	}
	return medianAndSlowest(times), nil
}

// medianAndSlowest returns the cell of a figure that consists of several times.
func medianAndSlowest(times []time.Duration) string {
	slices.Sort(times)
	n := len(times)
	return fmt.Sprintf("%s, slowest of %d: %s", fleet.Format(times[n/2]), n, fleet.Format(times[n-1]))
}
