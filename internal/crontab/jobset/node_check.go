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
	// A passed check counts for the runs that were due when it ended, while they start at most maxStartGap apart, and for
	// no longer than checkValidity. So a burst shares one check, but a run that has waited for another gets its own.
	maxStartGap   = time.Second
	checkValidity = 10 * time.Second

	// stopProgramsInterval is the minimum time between two moves away from one node that stop its long-lived programs.
	stopProgramsInterval = 10 * time.Minute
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
}

type checkPass struct {
	at     time.Time
	usedAt time.Time // guarded by nodeCheck.running
}

func newPass() *checkPass { return &checkPass{time.Now(), time.Now()} }

// passesFor reports whether an attempt that has been due since the given time may start.
func (c *nodeCheck) passesFor(due time.Time) bool {
	defer c.lock()()
	pass := c.lastPass.Load()
	if pass != nil && !pass.at.Before(due) && time.Since(pass.at) < checkValidity && time.Since(pass.usedAt) < maxStartGap {
		pass.usedAt = time.Now()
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
	err := context.Cause(c.ctx)
	if err == nil {
		err = c.check(c.ctx)
	}
	if c.isFailing.Store(err != nil); err == nil {
		c.lastPass.Store(newPass())
	}
	return err
}

// startChecks creates the nodeCheck of a holder whose node has an eligibility check. stop returns when no check runs.
func (h *nameHolder) startChecks(ctx context.Context, check func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	h.check = &nodeCheck{ctx: ctx, check: check, failed: h.failed, running: make(chan struct{}, 1)}
	h.check.lastPass.Store(newPass()) // the singleton's check at the take-over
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
	hadFailed, wasIdle := h.check.isFailing.Load(), !h.queue.hasRuns()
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
	if wasIdle && !h.queue.hasRuns() && h.mayStopPrograms(ctx) {
		return err
	}

	if h.recheckAt == nil && ctx.Err() == nil { // only the first error is published, because each new text costs a write
		h.log.Warn("eligibility check failed, starting no runs until it passes or the crontab has moved", "error", err)
		hooks.SetIneligible(h.set.cluster, h.set.Name, errors.Unwrap(err))
	}
	h.recheckAt = time.After(h.checkInterval)
	return nil
}

// mayStopPrograms reports whether the crontab may leave this node, which stops its @reboot programs and the background
// processes of its runs. Those may never end, so the move does not wait for them. But they may themselves make the check
// fail, and would then be restarted on one node after the other.
func (h *nameHolder) mayStopPrograms(ctx context.Context) bool {
	isRunningReboot := func(job Job) bool { return job.schedule.OpenEnded && h.isBusy(job.ID) }
	if !h.isPinned() && !slices.ContainsFunc(h.jobs, isRunningReboot) {
		return true
	}
	if time.Since(h.set.stoppedProgramsAt) < stopProgramsInterval || !h.anotherNodeWaits(ctx) {
		return false
	}
	h.set.stoppedProgramsAt = time.Now()
	return true
}
