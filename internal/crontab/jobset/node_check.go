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
	// A passed check counts for the runs that were due when it ended, but for no longer than checkValidity. It also stops
	// counting when no run has started for maxStartGap, or for the duration of the check if that is longer. So a burst
	// shares one check, but a run that has waited for a long run gets its own.
	maxStartGap   = time.Second
	checkValidity = 10 * time.Second

	// checkGrace is how long the check must keep failing before the crontab moves. It is repeated every second meanwhile.
	checkGrace = 5 * time.Second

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
	took   time.Duration
	usedAt time.Time // guarded by nodeCheck.running
}

func newPass(took time.Duration) *checkPass { return &checkPass{time.Now(), took, time.Now()} }

// passesFor reports whether an attempt that has been due since the given time may start.
func (c *nodeCheck) passesFor(due time.Time) bool {
	defer c.lock()()
	pass := c.lastPass.Load()
	if pass != nil && !pass.at.Before(due) && time.Since(pass.at) < checkValidity && time.Since(pass.usedAt) < max(maxStartGap, pass.took) {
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
	began, err := time.Now(), context.Cause(c.ctx)
	if err == nil {
		err = c.check(c.ctx)
	}
	if c.isFailing.Store(err != nil); err == nil {
		c.lastPass.Store(newPass(time.Since(began)))
	}
	return err
}

// startChecks creates the nodeCheck of a holder whose node has an eligibility check. stop returns when no check runs.
func (h *nameHolder) startChecks(ctx context.Context, check func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	h.check = &nodeCheck{ctx: ctx, check: check, failed: h.failed, running: make(chan struct{}, 1)}
	h.check.lastPass.Store(newPass(0)) // the singleton's check at the take-over
	return func() {
		cancel()
		_ = h.check.repeat() // it only waits for the lock
		hooks.SetIneligible(h.set.cluster, h.set.Name, nil)
	}
}

// recheck repeats the check after a failed attempt or a failed check. It returns the check's error if the crontab
// should leave this node.
//
// The crontab leaves only for a standby, after checkGrace, and if the last check has failed without any run in progress.
// So no run is cut short, and neither a glitch nor a run that makes the check fail costs a hand-over.
func (h *nameHolder) recheck(ctx context.Context) error {
	wasIdle := !h.queue.hasRuns()
	err := h.check.repeat()
	if err == nil {
		h.recheckAt, h.failingSince = nil, time.Time{}
		hooks.SetIneligible(h.set.cluster, h.set.Name, nil)
		for _, l := range h.lines {
			notify(l.changed)
		}
		return nil
	}

	if h.failingSince.IsZero() && ctx.Err() == nil { // only the first error is published, because each new text costs a write
		h.failingSince = time.Now()
		h.log.Warn("eligibility check failed, starting no runs until it passes or the crontab has moved", "error", err)
		hooks.SetIneligible(h.set.cluster, h.set.Name, errors.Unwrap(err))
	}
	h.recheckAt = time.After(h.checkInterval)
	if time.Since(h.failingSince) < checkGrace {
		h.recheckAt = time.After(min(h.checkInterval, time.Second))
	} else if wasIdle && !h.queue.hasRuns() && h.anotherNodeWaits(ctx) && h.mayStopPrograms() {
		return err
	}
	return nil
}

// mayStopPrograms reports whether the crontab may leave this node, which stops its @reboot programs and the background
// processes of its runs. Those may never end, so the move does not wait for them. But they may themselves make the check
// fail, and would then be restarted on one node after the other.
func (h *nameHolder) mayStopPrograms() bool {
	isRunningReboot := func(job Job) bool { return job.schedule.OpenEnded && h.isBusy(job.ID) }
	if !h.isPinned() && !slices.ContainsFunc(h.jobs, isRunningReboot) {
		return true
	}
	if time.Since(h.set.stoppedProgramsAt) < stopProgramsInterval {
		return false
	}
	h.set.stoppedProgramsAt = time.Now()
	return true
}
