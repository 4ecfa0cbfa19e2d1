// Package rollout has a new release prove itself before the old one is removed.
//
// A revision passes when the child has run for [TrialTime] on one of its nodes, and passes its health
// check. Until then, no node of the revision is ready, and the oldest asks for the id. The trial lasts
// for as long as nodes of the old release are there: a failure gives the id back to them, and takes
// the pass away. Passes and failures are ordered by the nodes' clocks.
//
// Only running nodes know of a pass. So an old node that starts after all others of its revision have
// left is tried like a new release, and keeps the work. A trial may stall while the eligibility check
// fails on the revision's oldest node.
//
// All this is placement, built from an eligibility check, moves and the hints of nodes. It never takes
// a lease, so a hint that is missing or late costs a move at most.
package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"highlander"
	"highlander/internal/base/retry"
	"highlander/internal/hooks"
)

const (
	// TrialTime is how long the child has to run for its revision to pass.
	TrialTime = 10 * time.Second

	// minBatchTime tells a batch of work from a program that cannot start, if both exit with 0. Much
	// shorter runs exceed the default limit on restarts.
	minBatchTime = 2 * time.Second

	// MaxLen is the length of the longest revision, in bytes. It has to fit into a hint.
	MaxLen = 100

	// pollInterval is how often a node looks at the cluster during a trial.
	pollInterval = time.Second

	// pollTimeout is how long the cluster may take to answer.
	pollTimeout = 5 * time.Second
)

// Cluster is what a trial needs of a cluster. All clusters of this project have it.
type Cluster interface {
	highlander.Cluster
	highlander.Inspector
	highlander.Mover
	hooks.Hinter
}

// Mark shows to the next process of a host that this one has died during a try, as in an OOM kill of
// its container. There is one mark for each id and revision.
type Mark interface {
	Set()
	Clear()

	// TakeOver clears the mark of a process that has died, and reports whether there was one.
	TakeOver() bool
}

// Trial is the revision of one node. The node's singleton reports to it through [Trial.Run],
// [Trial.Health] and [Trial.Eligibility], while [Trial.Watch] runs. Its methods may be called
// concurrently.
type Trial struct {
	cluster Cluster
	id      string
	mark    Mark
	log     *slog.Logger

	mu           sync.Mutex // guards what follows, as a failure must be known before the next start
	candidate    candidate
	isWaiting    bool          // the last eligibility check has passed
	isIneligible bool          // the node's own part of that check has failed
	isAsking     bool          // the log says that this node asks for the id
	runningSince time.Time     // zero unless the child runs
	batchTime    time.Duration // the sum of the latest runs that have ended cleanly
	isMarked     bool
	hasCheck     bool // the child has a health check
	isHealthy    bool // the last health check has passed, and no run has failed or was stopped since
}

// New returns the trial of a revision on a node that is about to wait for id. It sets the node's hint.
func New(cluster Cluster, id, revision string, mark Mark, log *slog.Logger) *Trial {
	t := &Trial{cluster: cluster, id: id, mark: mark, log: log.With("id", id, "revision", revision)}
	t.candidate = candidate{id: id, own: RevisionState{Node: cluster.Node(), Revision: revision, idSum: sumOf(id)}}
	cluster.SetHint(t.candidate.own.hint())
	if mark.TakeOver() { // there is no retry, since each death would begin the count anew
		t.update(func(c *candidate, now time.Time) {
			c.own.Failures, c.own.FailedAt, c.own.Died = 1, now.Truncate(time.Second), true
		})
	}
	return t
}

// Err returns why the node is not ready, or nil if its revision has passed.
func (t *Trial) Err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.candidate.own.Passed {
		return nil
	}
	pending := fmt.Errorf("revision %s has not passed yet: it has to run for %v, and be healthy", t.candidate.own.Revision, t.candidate.timeToPass().Round(time.Second))
	if t.isIneligible && t.runningSince.IsZero() {
		pending = fmt.Errorf("revision %s has not passed yet: this node cannot try it while its --only-if fails", t.candidate.own.Revision)
	}
	return cmp.Or(t.candidate.whyStandAside(time.Now()), pending)
}

// Watch asks for the id whenever a try is due. It returns when the trial has been over for so long
// that the old nodes cannot just be reconnecting, or when ctx ends.
func (t *Trial) Watch(ctx context.Context) {
	for onTrialAt := time.Now(); ; {
		if isOver := t.poll(ctx); !isOver {
			onTrialAt = time.Now()
		}
		if time.Since(onTrialAt) >= fallbackDelay || !retry.Sleep(ctx, pollInterval) {
			return
		}
	}
}

func (t *Trial) poll(ctx context.Context) (isOver bool) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	report, err := t.cluster.Inspect(ctx)

	var asks bool
	t.update(func(c *candidate, now time.Time) {
		isHealthy := t.isHealthy || !t.hasCheck
		if !c.own.Passed && isHealthy && t.runTime(now) >= c.timeToPass() {
			c.notePass(now)
		}
		if now.After(c.retryUntil) && t.runningSince.IsZero() { // an outage or --only-if has held the try up
			c.own.RetryAt = time.Time{}
		}
		if err != nil { // the cluster logs its outages
			c.noteOutage(now)
			return
		}
		c.noteReport(report, now)
		isOver = !c.isOnTrial(c.own)

		asks = t.isWaiting && c.wantsID(now)
		if asks && !t.isAsking {
			t.log.Info("asking for the id, to try this revision", "holder", c.holder)
		}
		t.isAsking = asks
	})
	if asks {
		if err := t.cluster.Move(ctx, t.id, t.cluster.Node()); err != nil { // the next look asks again
			t.log.Debug("the id cannot move now", "error", err)
		}
	}
	return isOver
}

// runTime returns for how long the child has worked, or zero if it does not run. The caller holds t.mu.
func (t *Trial) runTime(now time.Time) time.Duration {
	if t.runningSince.IsZero() {
		return 0
	}
	return t.batchTime + now.Sub(t.runningSince)
}

// Run calls run, which runs the child once with ctx. The child has failed if it is stopped as
// unhealthy, or ends by itself other than cleanly after a batch of work.
func (t *Trial) Run(ctx context.Context, run func() (isClean bool)) {
	var isFallback bool // it runs although no try is due, because no other revision would
	t.update(func(c *candidate, now time.Time) { t.runningSince, isFallback = now, c.own.isBackingOff(now) })
	if holder := hooks.HolderOf(ctx); holder != nil {
		holder.SetTrial(func() bool { return !isFallback && t.hasOldRelease() })
	}

	isClean := run()
	t.update(func(c *candidate, now time.Time) {
		lasted, wasStopped := t.runTime(now), ctx.Err() != nil
		wasBatch := isClean && !wasStopped && now.Sub(t.runningSince) >= minBatchTime
		t.runningSince = time.Time{}
		if wasBatch {
			t.batchTime = lasted
			return
		}

		t.batchTime, t.isHealthy = 0, false
		if !wasStopped || errors.Is(context.Cause(ctx), highlander.ErrUnhealthy) {
			c.noteFailure(now, lasted)
		}
	})
}

func (t *Trial) hasOldRelease() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.candidate.hasOldRelease(t.candidate.own)
}

// Health returns the health check to use in place of health.
func (t *Trial) Health(health highlander.HealthCheck) highlander.HealthCheck {
	t.update(func(*candidate, time.Time) { t.hasCheck = true })
	check := health.Check
	health.Check = func(ctx context.Context) error {
		err := check(ctx)
		t.update(func(*candidate, time.Time) { t.isHealthy = err == nil && ctx.Err() == nil })
		return err
	}
	return health
}

// Eligibility returns the eligibility check to use in place of own, whose Check may be nil. The
// singleton makes that check before each restart, so a failed try releases the id.
func (t *Trial) Eligibility(own highlander.Eligibility) highlander.Eligibility {
	check := own.Check
	if check == nil {
		own.Interval = pollInterval
		check = func(context.Context) error { return nil }
	}

	own.Check = func(ctx context.Context) error {
		err := check(ctx)
		t.update(func(c *candidate, now time.Time) {
			t.isIneligible = err != nil
			if why := c.whyStandAside(now); why != nil && err == nil {
				err = hooks.AsideError{Err: why}
			}
			t.isWaiting = err == nil
		})
		return err
	}
	return own
}

// update calls change under the lock, and then brings the mark, the hint and the log up to date.
func (t *Trial) update(change func(c *candidate, now time.Time)) {
	t.mu.Lock()
	defer t.mu.Unlock()

	before := t.candidate.own
	change(&t.candidate, time.Now())
	own := t.candidate.own
	t.setMarked(t.candidate.isOnTrial(own) && !t.runningSince.IsZero())
	if own == before {
		return
	}

	t.cluster.SetHint(own.hint())
	switch {
	case own.Passed && !before.Passed:
		t.log.Info("the revision has passed, and this node is ready")
	case own.Failures > before.Failures, before.Passed && !own.Passed:
		t.log.Warn("the revision has failed, and this node is not ready; roll it back, or deploy a fix")
	}
}

// setMarked sets or clears the mark. The caller holds t.mu.
func (t *Trial) setMarked(marked bool) {
	switch {
	case marked && !t.isMarked:
		t.mark.Set()
	case !marked && t.isMarked:
		t.mark.Clear()
	}
	t.isMarked = marked
}
