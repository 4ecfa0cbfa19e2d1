package story

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"highlander/internal/hooks"
	"highlander/internal/ops/rollout"
	"highlander/internal/test/suite"
)

// probeInterval is how often a process is probed, and how often a [Rollout] looks which replicas are ready.
const probeInterval = 500 * time.Millisecond

// Rollout replaces replicas as a Deployment of Kubernetes does: each new one gets a host of its own, and
// no old one leaves before a new one is ready. The worker must have Revisions.
type Rollout struct {
	Version  Version
	Replicas int
	Surge    int           // how many more replicas there may be meanwhile
	MinReady time.Duration // how long a new replica has to be ready, as minReadySeconds
	Deadline time.Duration // it stalls after this time
}

func (a Rollout) do(w *world) {
	isOld := func(s *supervisor) bool { return s.Version != a.Version }
	isOldAndUnready := func(s *supervisor) bool { return isOld(s) && !s.isReadyFor(0) }
	isNewAndUnready := func(s *supervisor) bool { return !isOld(s) && !s.isReadyFor(a.MinReady) }

	for end := now() + a.Deadline; now() < end && slices.ContainsFunc(w.replicas, isOld); {
		updated := len(w.replicas) - len(filter(w.replicas, isOld))
		switch {
		case updated < a.Replicas && len(w.replicas) < a.Replicas+a.Surge:
			w.pods++
			Join{Host(fmt.Sprint("pod", w.pods)), a.Version}.do(w)
			time.Sleep(startInterval)
		case len(w.replicas)-len(filter(w.replicas, isNewAndUnready)) <= a.Replicas:
			time.Sleep(probeInterval)
		case slices.ContainsFunc(w.replicas, isOldAndUnready):
			Leave{slices.IndexFunc(w.replicas, isOldAndUnready)}.do(w)
		default:
			Leave{slices.IndexFunc(w.replicas, isOld)}.do(w)
		}
	}
}

func (s *supervisor) isReadyFor(d time.Duration) (isReady bool) {
	if p := s.current.Load(); p != nil && p.trial.Err() == nil {
		p.record(func(*Journal) { isReady = p.isReady(Span{now() - d, now()}) })
	}
	return isReady
}

// revision returns the revision of the processes that have this version.
func (v Version) revision() string { return fmt.Sprint("v", int(v)) }

// newTrial gives the process the revision of its version, as --revision does.
func (p *process) newTrial(w Worker) *rollout.Trial {
	setHint := hooks.NodeOf(p.node).NewHintPart()
	return rollout.New(p.node, func(hint hooks.Hint) {
		setHint(hint)
		p.recordReadiness(hint)
	}, w.ID, p.Version.revision(), p.tryMark, suite.Logger())
}

// recordReadiness records the readiness that the process has announced to its cluster.
func (p *process) recordReadiness(hint hooks.Hint) {
	p.record(func(*Journal) {
		switch wasReady := p.isReady(Span{Never, Never}); {
		case wasReady && !hint.Revision.HasPassed():
			p.Unready = append(p.Unready, Span{now(), Never})
		case !wasReady && hint.Revision.HasPassed():
			p.Unready[len(p.Unready)-1].To = now()
		}
	})
}

// underTrial returns a child that reports the runs of serve to the trial of the process.
func (p *process) underTrial(serve func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) (err error) {
		p.trial.Run(ctx, func() bool {
			err = serve(ctx)
			return err == nil
		})
		return err
	}
}

// tryMark is the [rollout.Mark] of one process.
type tryMark struct {
	isSet  *atomic.Bool // shared by the processes of a replica
	killed *atomic.Bool // a process that is killed runs on for a moment, and must leave no trace
}

func (m tryMark) Set()           { m.store(true) }
func (m tryMark) Clear()         { m.store(false) }
func (m tryMark) TakeOver() bool { return m.isSet.Swap(false) }

func (m tryMark) store(isSet bool) {
	if !m.killed.Load() {
		m.isSet.Store(isSet)
	}
}

// markOf returns the state of the mark that the processes of one replica share.
func (w *world) markOf(r Replica) *atomic.Bool {
	mark, _ := w.marks.LoadOrStore(r, new(atomic.Bool))
	return mark.(*atomic.Bool)
}
