package engine

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"highlander/internal/hooks"
)

const (
	// A successful check is reused for the runs that were already due when it ended. Its result expires after
	// checkValidity, or earlier if no run starts for maxStartGap. So a burst of runs shares one check, but a run
	// that was queued behind a long run gets a new check.
	maxStartGap   = time.Second
	checkValidity = 10 * time.Second

	// Both limits are at least reusePerCheckTime times the duration of the check, so that a slow check takes
	// at most a tenth of the time in which a queue of runs is worked off.
	reusePerCheckTime = 10

	// checkGrace is how long the check must keep failing before the crontab moves.
	checkGrace = 5 * time.Second

	// busyGrace replaces checkGrace while anything runs, because a move would stop it or leave it behind. The
	// crontab does not wait for the end of a run, which may hang forever on a lost mount. The time counts from the
	// start of the first failed check, so that the move comes before a line that runs every minute loses its tick.
	busyGrace = 40 * time.Second
)

// nodeCheck shares the node's eligibility check (--only-if) among the jobs of a named crontab. Each job calls
// passesFor before an attempt. After a failed check, the jobs are suspended until the nameHolder has repeated
// the check successfully.
type nodeCheck struct {
	ctx    context.Context // ends when this node gives up the crontab
	check  func(context.Context) error
	failed chan<- struct{} // tells the nameHolder to repeat the check

	running  chan struct{} // a lock that is held during a check, so that other jobs wait for its result
	lastPass atomic.Pointer[checkPass]
	failedAt atomic.Pointer[time.Time] // when the first of the failed checks in a row began; nil after a pass
}

type checkPass struct {
	at     time.Time
	took   time.Duration
	usedAt time.Time // guarded by nodeCheck.running
}

func newPass(took time.Duration) *checkPass { return &checkPass{time.Now(), took, time.Now()} }

// covers reports whether an attempt that became due at the given time may start without another check.
func (p *checkPass) covers(due time.Time) bool {
	least := reusePerCheckTime * p.took
	return !p.at.Before(due) && time.Since(p.at) < max(checkValidity, least) && time.Since(p.usedAt) < max(maxStartGap, least)
}

// passesFor reports whether an attempt may start. due is when the attempt became due, or zero for @reboot.
func (c *nodeCheck) passesFor(due time.Time) bool {
	defer c.lock()()
	if pass := c.lastPass.Load(); pass != nil && pass.covers(due) {
		pass.usedAt = time.Now()
		return true
	}
	if !c.isFailing() && c.runLocked() != nil {
		notify(c.failed)
	}
	return !c.isFailing()
}

func (c *nodeCheck) isFailing() bool { return c.failedAt.Load() != nil }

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
	if err != nil {
		c.failedAt.CompareAndSwap(nil, &began)
		return err
	}
	c.failedAt.Store(nil)
	c.lastPass.Store(newPass(time.Since(began)))
	return nil
}

// startChecks creates the nodeCheck of a holder whose node has an eligibility check. stop cancels any running
// check, and waits for it to end.
func (h *nameHolder) startChecks(ctx context.Context, check func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	h.check = &nodeCheck{ctx: ctx, check: check, failed: h.failed, running: make(chan struct{}, 1)}
	h.check.lastPass.Store(newPass(0)) // the singleton's check has passed at the take-over
	return func() {
		cancel()
		_ = h.check.repeat() // ctx is canceled, so this only waits for a running check
		hooks.NodeOf(h.set.cluster).SetIneligible(h.set.Name, nil)
	}
}

// handleFailure calls recheck, and notes its result as the cause with which the jobs stop.
func (h *nameHolder) handleFailure(ctx context.Context) error {
	h.failedCheck = h.recheck(ctx)
	return h.failedCheck
}

// recheck repeats the check after a failed attempt or a failed check. It returns the check's error if the crontab
// should leave this node.
//
// The crontab leaves only if a standby is waiting, and the check has been failing for checkGrace, or for
// busyGrace while anything runs. See group.end for what becomes of the runs.
func (h *nameHolder) recheck(ctx context.Context) error {
	err := h.check.repeat()
	if err == nil {
		h.recheckAt, h.failingSince = nil, time.Time{}
		hooks.NodeOf(h.set.cluster).SetIneligible(h.set.Name, nil)
		for _, l := range h.lines {
			notify(l.changed)
		}
		return nil
	}

	if h.failingSince.IsZero() && ctx.Err() == nil { // only the first error is published, because each new text costs a write
		h.failingSince = time.Now()
		cause := errors.Unwrap(err)
		h.log.Warn("eligibility check failed, starting no runs until it passes or the "+h.set.noun()+" has moved", "error", cause)
		hooks.NodeOf(h.set.cluster).SetIneligible(h.set.Name, cause)
	}

	// Repeat the check often at first, so that a long interval does not prolong a short failure.
	failingFor := time.Since(h.failingSince)
	pause := min(h.checkInterval, max(time.Second, failingFor/4))
	if left := busyGrace - time.Since(*h.check.failedAt.Load()); left > 0 && h.isAnythingRunning() {
		h.recheckAt = time.After(min(pause, left))
		return nil
	}
	h.recheckAt = time.After(pause)
	if failingFor < checkGrace || !h.anotherNodeWaits(ctx) {
		return nil
	}
	return err
}

// isAnythingRunning reports whether a job has a command, an @reboot program or a background process.
func (h *nameHolder) isAnythingRunning() bool {
	return slices.ContainsFunc(h.jobs, func(job Job) bool {
		l := h.lines[job.ID]
		return l != nil && l.isRunning(job.schedule.OpenEnded)
	})
}
