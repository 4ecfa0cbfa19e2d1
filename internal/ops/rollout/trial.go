// Package rollout tests a new version of a program on one node before the nodes of the old version are removed.
// A version is identified by a string, its revision.
//
// A revision passes when the child has run for [TrialTime] on one of its nodes, and passes its health check.
// Until then, no node of the revision is ready, and its oldest node asks for the id in order to run the child,
// which is called a try. The trial continues while nodes of the old version exist: a failure returns the id to
// them and revokes the pass. Passes and failures are ordered by the nodes' clocks.
//
// A pass is not stored, so only running nodes know of it. An old node that starts after all other nodes of its
// revision have left is therefore tried like a new version, and keeps the id if it passes. A trial can stall
// while the eligibility check fails on the revision's oldest node.
//
// The package only influences placement, through an eligibility check, move requests and the hints that nodes
// publish. It never takes a lease away, so a missing or late hint costs at most an extra move.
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

	// minBatchTime is how long a child that exits with status 0 must have run for that to count as a completed
	// batch of work, and not as a failure to start. A child with much shorter runs would be restarted more
	// often than the default limit allows anyway.
	minBatchTime = 2 * time.Second

	// MaxLen is the maximum length of a revision in bytes. It is limited because the revision must fit into a
	// node's hint.
	MaxLen = 100

	// pollInterval is how often a node inspects the cluster during a trial.
	pollInterval = time.Second

	// pollTimeout is how long the cluster may take to answer.
	pollTimeout = 5 * time.Second
)

// Mark is a flag that outlives the process. It is set while the child runs on trial, so the next process on the
// host can tell that this process died during a try, as in an OOM kill of its container. There is one mark for
// each id and revision.
type Mark interface {
	Set()
	Clear()

	// TakeOver clears the flag if a process that has died left it set, and reports whether that was so.
	TakeOver() bool
}

// Trial runs the trial of a revision on one node. The node's singleton must use [Trial.Run], [Trial.Health] and
// [Trial.Eligibility] to wrap its child and checks, and [Trial.Watch] must run at the same time. All methods
// may be called concurrently.
type Trial struct {
	cluster highlander.Cluster
	setHint func(hooks.Hint)
	id      string
	mark    Mark
	log     *slog.Logger

	// mu guards the following fields. They are updated synchronously, because a failure must be recorded before
	// the child can start again.
	mu           sync.Mutex
	candidate    candidate
	isWaiting    bool          // the last eligibility check passed, so this node waits for the id or holds it
	isIneligible bool          // the user's eligibility check (--only-if) failed the last time
	isAsking     bool          // this node has asked for the id to be moved to it, and has logged that
	runningSince time.Time     // zero unless the child runs
	batchTime    time.Duration // the total duration of the latest consecutive runs that exited cleanly
	isMarked     bool
	hasCheck     bool // the child has a health check
	isHealthy    bool // the last health check has passed, and no run has failed or was stopped since
}

// New returns the trial of a revision on a node that is about to wait for id. It publishes the state of
// the trial with setHint.
func New(cluster highlander.Cluster, setHint func(hooks.Hint), id, revision string, mark Mark, log *slog.Logger) *Trial {
	t := &Trial{cluster: cluster, setHint: setHint, id: id, mark: mark, log: log.With("id", id, "revision", revision)}
	t.candidate = candidate{id: id, own: nodeState{hooks.Revision{Name: revision, IDSum: hooks.IDSum(id)}, cluster.Node()}}
	setHint(hooks.Hint{Revision: t.candidate.own.Revision})
	if mark.TakeOver() {
		// The previous process died while it ran the child on trial. Schedule no retry, because each new
		// process would count its failures from zero, and the retries would never end.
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
	if t.candidate.own.HasPassed() {
		return nil
	}
	pending := fmt.Errorf("revision %s has not passed yet: it has to run for %v, and be healthy", t.candidate.own.Name, t.candidate.timeToPass().Round(time.Second))
	if t.isIneligible && t.runningSince.IsZero() {
		pending = fmt.Errorf("revision %s has not passed yet: this node cannot try it while its --only-if fails", t.candidate.own.Name)
	}
	return cmp.Or(t.candidate.whyStandAside(time.Now()), pending)
}

// Watch polls the cluster, and asks for the id whenever this node should try its revision. It returns when ctx
// ends, or when the trial has been over for fallbackDelay. It waits that long because old nodes that seem to be
// gone may only be reconnecting.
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
		if !c.own.HasPassed() && isHealthy && t.runTime(now) >= c.timeToPass() {
			c.notePass(now)
		}
		if now.After(c.retryUntil) && t.runningSince.IsZero() {
			// Cancel the retry of the failed revision, because it could not start in time, for example during
			// an outage or while --only-if fails.
			c.own.RetryAt = time.Time{}
		}
		if err != nil { // not logged here, because the cluster logs its own outages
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
		if err := t.cluster.Move(ctx, t.id, t.cluster.Node()); err != nil { // the next poll asks again
			t.log.Debug("the id cannot move now", "error", err)
		}
	}
	return isOver
}

// runTime returns how long the child has been running, including directly preceding runs that exited cleanly.
// It returns zero if the child is not running. The caller must hold t.mu.
func (t *Trial) runTime(now time.Time) time.Duration {
	if t.runningSince.IsZero() {
		return 0
	}
	return t.batchTime + now.Sub(t.runningSince)
}

// Run calls run, which must run the child once with ctx, and records the result. It counts as a failure of the
// revision if the child is stopped as unhealthy, exits with an error, or exits cleanly in less than
// minBatchTime.
func (t *Trial) Run(ctx context.Context, run func() (isClean bool)) {
	var isFallback bool // the failed revision runs before its retry is due, because no other revision is available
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

// Health wraps the child's health check so that the trial sees its results.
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

// Eligibility wraps own, the user's eligibility check, whose Check may be nil. The result also fails while this
// node must leave the id to other nodes. The singleton runs the check before each restart, so it releases the
// id after a failed try.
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

// update calls change with t.mu held. It then records in the [Mark] whether the child is running on trial,
// publishes the new state to the cluster as the node's hint, and logs if the revision has passed or failed.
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

	t.setHint(hooks.Hint{Revision: own.Revision})
	switch {
	case own.HasPassed() && !before.HasPassed():
		t.log.Info("the revision has passed, and this node is ready")
	case own.Failures > before.Failures, before.HasPassed() && !own.HasPassed():
		t.log.Warn("the revision has failed, and this node is not ready; roll it back, or deploy a fix")
	}
}

// setMarked sets or clears t.mark, the flag from which the next process on this host learns that this process
// died while its child ran on trial. The caller must hold t.mu.
func (t *Trial) setMarked(marked bool) {
	switch {
	case marked && !t.isMarked:
		t.mark.Set()
	case !marked && t.isMarked:
		t.mark.Clear()
	}
	t.isMarked = marked
}
