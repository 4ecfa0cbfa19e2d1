package story

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/internal/base/retry"
	"highlander/internal/crontab/engine"
	"highlander/internal/hooks"
	"highlander/internal/ops/rollout"
)

// restartDelay is how long a supervisor waits before it replaces a process, like RestartSec of systemd.
const restartDelay = 3 * time.Second

// supervisor runs the processes of a replica, one after the other.
type supervisor struct {
	Replica
	world   *world
	name    string // of its nodes
	cancel  context.CancelFunc
	stopped chan struct{}
	current atomic.Pointer[process] // nil between two processes
}

// process is a [Process] that runs.
type process struct {
	*Process // guarded by the recorder
	recorder *recorder
	node     highlander.Cluster
	crontab  *engine.Set    // nil if the program has none
	trial    *rollout.Trial // nil unless a worker has Revisions
	tryMark  tryMark
	isQuiet  *atomic.Bool // of the world
	crash    func()
	killed   atomic.Bool
	alive    context.Context // ends when the process is killed, or exits because of an overrun
	end      context.CancelFunc

	offlineUntil atomic.Int64 // a time.Duration: the end of the last time in which it was cut off
}

// startReplica starts a replica. The caller lists it in w.replicas.
func (w *world) startReplica(r Replica) *supervisor {
	ctx, cancel := context.WithCancel(context.Background())
	s := &supervisor{Replica: r, world: w, name: w.nodeName(r.Host), cancel: cancel, stopped: make(chan struct{})}
	w.running.Go(func() {
		defer close(s.stopped)
		s.runProcess(ctx)
		for ctx.Err() == nil && retry.Sleep(ctx, restartDelay) {
			s.runProcess(ctx)
		}
	})
	return s
}

// nodeName returns the name of the host, with a suffix if the backend needs one.
func (w *world) nodeName(host Host) string {
	name := string(host)
	isTaken := func(s *supervisor) bool { return s.name == name }
	for !w.backend.sharesNames() && slices.ContainsFunc(w.replicas, isTaken) {
		name += "'"
	}
	return name
}

// runProcess serves the program until ctx ends, or until one Serve returns.
func (s *supervisor) runProcess(ctx context.Context) {
	p := &process{recorder: &s.world.recorder, isQuiet: &s.world.isQuiet}
	p.tryMark = tryMark{s.world.markOf(s.Replica), &p.killed}
	p.alive, p.end = context.WithCancel(context.Background())
	defer p.end()
	launched := now()
	if p.node, p.crash = s.world.backend.join(ctx, s.name); p.node == nil {
		return
	}
	hooks.NodeOf(p.node).IsSimulated = true
	p.Process = &Process{Replica: s.Replica, Span: Span{now(), Never}, Node: p.node.Node(), Launched: launched, Stopping: Never, ProbePassed: Never}
	p.record(func(j *Journal) { j.Processes = append(j.Processes, p.Process) })
	services := p.services(s.world.program)
	if account := s.world.program.Account; account != nil {
		services["accounts"] = p.followAccount(*account, &s.world.hasAccount)
	}
	s.current.Store(p)
	defer s.current.Store(nil)

	ctx, shutDown := context.WithCancel(ctx)
	defer shutDown()
	ctx, stopWatching := p.watch(ctx, s.world.program)
	var serving sync.WaitGroup
	for id, service := range services {
		serving.Go(func() {
			if err := service.Serve(ctx); !errors.Is(err, highlander.ErrShutdown) {
				p.recordGivingUp(id, err)
				if errors.Is(err, highlander.ErrOverrun) { // as log.Fatal does
					p.kill()
				}
				shutDown()
			}
		})
	}

	serving.Go(func() { p.probe(ctx) })
	if p.trial != nil {
		serving.Go(func() { p.trial.Watch(ctx) })
	}

	<-ctx.Done()
	p.record(func(*Journal) { p.Stopping = now() })
	if p.killed.Load() { // its jobs get no drain
		_ = p.node.Close()
	}
	serving.Wait()
	stopWatching()
	_ = p.node.Close() // it fails during an outage
	p.record(func(*Journal) { p.To = now() })
}

// probe repeats the check of the readiness probe until it passes or ctx ends.
func (p *process) probe(ctx context.Context) {
	for hooks.NodeOf(p.node).CheckWrite(ctx) != nil {
		if !retry.Sleep(ctx, probeInterval) {
			return
		}
	}
	p.record(func(*Journal) { p.ProbePassed = now() })
}

// stop shuts the replica down, and waits for that.
func (s *supervisor) stop() {
	s.cancel()
	<-s.stopped
}

// kill ends the replica as SIGKILL does. All other goroutines must be blocked.
func (s *supervisor) kill() {
	p := s.current.Load()
	if p == nil {
		s.stop()
		return
	}
	p.kill()
	s.cancel()
}

// kill ends the process and its runs at once.
func (p *process) kill() {
	p.recorder.recordKill(p.Process)
	if !p.killed.Swap(true) {
		p.crash()
	}
	p.end()
}

func (p *process) record(change func(*Journal)) { p.recorder.recordFor(p.Process, change) }

func (p *process) recordGivingUp(id string, err error) {
	p.record(func(*Journal) {
		if p.GaveUpOn == "" {
			p.GaveUpOn, p.Err = id, err
		}
	})
}
