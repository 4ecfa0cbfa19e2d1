package jobset

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"highlander/internal/hooks"
)

const (
	// checkValidity is how long a passed check counts for the runs that were due when it began. Those runs may wait in
	// the queue, and one check for each of them would add up.
	checkValidity = 10 * time.Second

	// rebootProbation is how long a node must hold the crontab before a passed check shows that its @reboot programs do
	// not make the check fail.
	rebootProbation = 10 * time.Minute
)

// nodeCheck shares the node's eligibility check (--only-if) among the jobs of a named crontab. A job asks it before
// each attempt. After a failure, the jobs are suspended until the nameHolder has repeated the check successfully.
type nodeCheck struct {
	ctx    context.Context // ends when this node gives up the crontab
	check  func(context.Context) error
	failed chan<- struct{} // tells the nameHolder to repeat the check

	running   chan struct{} // a lock that is held during a check, so that other jobs wait for its result
	lastPass  atomic.Pointer[checkPass]
	isFailing atomic.Bool
	passedAt  time.Time // the end of the last passed check. It does not change while isFailing, except in repeat
}

type checkPass struct{ began, ended time.Time }

// passesFor reports whether an attempt that has been due since the given time may start.
func (c *nodeCheck) passesFor(due time.Time) bool {
	defer c.lock()()
	if pass := c.lastPass.Load(); pass != nil && !pass.began.Before(due) && time.Since(pass.ended) < checkValidity {
		return true
	}
	if !c.isFailing.Load() && c.runLocked() != nil {
		notify(c.failed)
	}
	return !c.isFailing.Load()
}

// repeat runs the check, whatever its last result.
func (c *nodeCheck) repeat() error {
	defer c.lock()()
	return c.runLocked()
}

func (c *nodeCheck) lock() (unlock func()) {
	c.running <- struct{}{}
	return func() { <-c.running }
}

func (c *nodeCheck) runLocked() error {
	c.lastPass.Store(nil)
	began, err := time.Now(), context.Cause(c.ctx)
	if err == nil {
		err = c.check(c.ctx)
	}
	if c.isFailing.Store(err != nil); err == nil {
		c.passedAt = time.Now()
		c.lastPass.Store(&checkPass{began, c.passedAt})
	}
	return err
}

// startChecks creates the nodeCheck of a holder whose node has an eligibility check. stop returns when no check runs.
func (h *nameHolder) startChecks(ctx context.Context, check func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	h.check = &nodeCheck{ctx: ctx, check: check, failed: h.failed, running: make(chan struct{}, 1)}
	h.check.lastPass.Store(&checkPass{began: h.since, ended: time.Now()}) // the singleton's check at the take-over
	return func() {
		cancel()
		_ = h.check.repeat() // it only waits for the lock
		hooks.SetIneligible(h.set.cluster, h.set.Name, nil)
	}
}

// recheck repeats the check after a failed attempt or a failed check. It returns the check's error if the crontab
// should leave this node.
//
// The crontab leaves only if the check has failed twice in a row, the second time without any run in progress. So no run
// is cut short, and neither a single glitch nor a run that makes the check fail costs a hand-over.
func (h *nameHolder) recheck(ctx context.Context) error {
	hadFailed, wasIdle := h.check.isFailing.Load(), !h.hasRun()
	err := h.check.repeat()
	if err == nil {
		h.recheckAt = nil
		hooks.SetIneligible(h.set.cluster, h.set.Name, nil)
		for _, l := range h.lines {
			notify(l.changed)
		}
		return nil
	}
	if !hadFailed {
		notify(h.failed)
		return nil
	}
	if wasIdle && !h.hasRun() && h.mayStopReboots(ctx) {
		return err
	}

	if h.recheckAt == nil && ctx.Err() == nil { // only the first error is published, because each new text costs a write
		h.log.Warn("eligibility check failed, starting no runs until it passes or the crontab has moved", "error", err)
		hooks.SetIneligible(h.set.cluster, h.set.Name, errors.Unwrap(err))
	}
	h.recheckAt = time.After(h.checkInterval)
	return nil
}

// mayStopReboots reports whether the crontab may leave this node, which stops its @reboot programs. Such a program may
// itself make the check fail, and would then be restarted on one node after the other. So a node gives way only to a
// standby, and not twice in a row.
func (h *nameHolder) mayStopReboots(ctx context.Context) bool {
	if !slices.ContainsFunc(h.jobs, func(job Job) bool { return job.schedule.OpenEnded }) {
		return true
	}
	isCleared := h.check.passedAt.Sub(h.since) >= rebootProbation
	if h.set.hasStoppedReboots && !isCleared || !h.anotherNodeWaits(ctx) {
		return false
	}
	h.set.hasStoppedReboots = true
	return true
}
