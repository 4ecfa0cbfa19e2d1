package cron

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

const (
	// clockCheckInterval is the longest sleep. Timers notice neither a change of the clock nor
	// the time for which the machine was suspended.
	clockCheckInterval = 10 * time.Second

	// lastSaveTimeout is how long a holder that is stopping waits for a save.
	lastSaveTimeout = 5 * time.Second

	// returnMargin is how long before its lease expires a holder has to return, so that
	// highlander.WithExitOnOverrun does not end the process.
	returnMargin = hooks.ExitMargin + 100*time.Millisecond
)

// holder serves a job during one lease. The goroutine of hold owns all fields.
type holder struct {
	stateMachine
	cluster highlander.Cluster
	lease   highlander.LeaseInfo
	control hooks.Control
	line    cronline.Line[Job]
	planFor func(cronline.Spec[Job]) *plan
	latest  *atomic.Pointer[plan] // the last result of planFor, for the goroutine of drain

	runCtx        context.Context // ends when the runs have to stop
	drained       atomic.Bool     // runCtx ends because Job.Drain is up; the goroutine of drain sets it
	attempts      []*attempt      // the calls of Job.Run that are not over
	daemons       daemons
	attemptEnded  chan struct{}  // has an element after a send to an attempt.ends
	takesTicks    bool           // as of the last step
	attempted     bool           // during this lease
	checkedAt     time.Time      // the last eligibility check for the attempt that waits in the queue
	joined        *cronline.Join // the last one that was applied
	savedEnds     endQueue
	reportedAhead bool
}

// hold returns when ctx has ended or the job cannot go on here, and no run or daemon is left.
func (h *holder) hold(ctx context.Context) error {
	var draining sync.WaitGroup
	defer draining.Wait()
	runCtx, stopRun := context.WithCancelCause(context.WithoutCancel(ctx))
	h.runCtx = runCtx
	ctx, leave := context.WithCancelCause(ctx)
	defer leave(nil)
	draining.Go(func() { stopRun(h.drain(ctx)) })
	defer func() {
		if hooks.IsHeld(h.lease) {
			stopRun(highlander.ErrShutdown)
		} else { // a save can fail for that before ctx ends
			stopRun(highlander.ErrLeaseLost)
		}
		for len(h.attempts) > 0 { // for the reports
			<-h.attemptEnded
			h.collectAttempts()
		}
		h.queueClient.releaseSlots()
		for _, end := range h.savedEnds { // the next holder knows nothing of them
			h.control.ReportRun(end.RunEnd)
		}
		h.daemons.wait()
	}()

	err := h.load(ctx)
	if err == nil {
		err = h.serve(ctx)
	}
	if errors.As(err, new(hooks.IneligibleError)) && len(h.attempts) > 0 {
		leave(highlander.ErrMoved) // the earlier runs get their time to drain
		return cmp.Or(h.serve(ctx), err)
	}
	if cause := context.Cause(ctx); cause != nil && errors.Is(err, cause) {
		return nil
	}
	return err
}

// drain returns when a run has to stop, and why. It has its own goroutine, since that of the
// holder may be waiting for a save.
func (h *holder) drain(ctx context.Context) error {
	select {
	case <-ctx.Done():
	case <-h.runCtx.Done():
		return nil
	}
	cause := context.Cause(ctx)
	if cause != highlander.ErrShutdown && cause != highlander.ErrMoved { // errors.Is would match every cause
		return cause
	}

	select {
	case <-time.After(h.latest.Load().Drain):
		h.drained.Store(true)
	case <-h.lease.Done():
		return highlander.ErrLeaseLost
	case <-h.runCtx.Done():
	}
	return cause
}

func (h *holder) load(ctx context.Context) error {
	data, err := h.control.State.Load(ctx)
	if err != nil {
		return fmt.Errorf("load the job's state: %w", err)
	}
	if len(data) == 0 {
		h.state = newState(h.plan, wallClock())
		h.changed = true
		if join := h.line.Spec().Join; join != nil { // an edited line takes ticks from before its first deploy
			h.setLast(h.plan, join.After)
		}
		return nil
	}

	h.state, err = decodeState(data)
	switch {
	case errors.Is(err, errNewerFormat): // another node may be able to read it
		return err
	case err != nil:
		h.log.Error("job does not run: its id has a checkpoint that it cannot read; use another id, or discard the checkpoint with highlander cron reset", "error", err)
		hooks.SetStuck(ctx, fmt.Errorf("its checkpoint cannot be read (%w); use another id, or highlander cron reset", err))
		defer hooks.SetStuck(ctx, nil)
		return h.awaitReset(ctx)
	}

	h.followLine(wallClock())
	h.repeatAcknowledgement()

	// A job that was forgotten owes no ticks from before its return, unless its crontab says so.
	if returns := h.control.WasForgotten && h.Last.Before(h.lease.Since); returns && h.joined == nil {
		h.join(&cronline.Join{After: h.lease.Since})
	}

	// Where leases do not expire, the last holder has died or is out of reach for an unknown time.
	h.takeOver(wallClock(), !h.lease.Expires().IsZero())
	return nil
}

// awaitReset replaces a foreign or damaged checkpoint when an operator asks for that.
func (h *holder) awaitReset(ctx context.Context) error {
	for {
		select {
		case message := <-h.lease.Messages():
			if r, ok := parseRequest(message); ok && r.action == actionReset {
				h.state = newState(h.plan, wallClock())
				h.Replies = []reply{{Key: r.key}}
				h.changed = true
				return nil
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// serve returns when ctx has ended and the last result is saved.
func (h *holder) serve(ctx context.Context) error {
	defer func() { h.line.Announce(h.nextRunToAnnounce(wallClock()), false) }() // its runs end with this holder
	for message := ""; ; message = h.wait(ctx) {
		err := h.step(ctx, message)
		h.line.Announce(h.runsToAnnounce(wallClock()), h.isWaiting())
		h.queueClient.releaseSlots()
		switch {
		case errors.Is(err, errAskedToMove):
			<-ctx.Done()
			return nil
		case err != nil:
			return err
		case ctx.Err() != nil && len(h.attempts) == 0:
			return nil
		}
		h.saveOutput()
	}
}

// errAskedToMove says that a move has come before an attempt, and is about to end the holder's context.
var errAskedToMove = errors.New("asked to move")

// step deals with a message, if any, and with what is due, and saves the result.
func (h *holder) step(ctx context.Context, message string) error {
	if h.takesTicks = ctx.Err() == nil && h.line.Enter(); h.takesTicks {
		defer func() { h.line.Leave(len(h.openRuns())+len(h.attempts) == 0 && !h.changed) }()
	}
	h.followLine(wallClock())
	if r, ok := parseReport(message); ok {
		h.applyReport(wallClock(), r)
	}
	if heir := h.heir(ctx); heir != "" {
		return h.handOver(ctx, heir)
	}

	h.advanceNow(ctx)
	if r, ok := parseRequest(message); ok {
		h.answer(ctx, r)
	}
	for {
		checkTime, ineligible := h.checkEligibility()
		if ineligible != nil && h.runCtx.Err() == nil {
			return cmp.Or(h.leaveAttemptToNextHolder(ctx), ineligible)
		}
		if err := h.save(ctx); err != nil || !h.hasPreparedAttempt() {
			return err
		}
		if now := wallClock().Add(-checkTime); !h.dropIfLate(now) && !h.requeueIfLate(now) {
			return h.startAttempt(ctx)
		}
		h.advanceNow(ctx)
	}
}

// mayAdvance reports whether this holder deals with the ticks. One that is stopping leaves them to
// the next one, except those that it skips. A job that has left its crontab has none.
func (h *holder) mayAdvance(ctx context.Context) bool {
	return h.takesTicks || ctx.Err() != nil && h.isRunning() && !h.awaitsReport() && !h.plan.Overlap
}

// isWaiting reports whether this holder waits in the queue of its crontab.
func (h *holder) isWaiting() bool { return h.takesTicks && h.queueClient.isWaiting() }

func (h *holder) advanceNow(ctx context.Context) {
	h.takesTicks = h.takesTicks && ctx.Err() == nil
	if now := wallClock(); h.mayAdvance(ctx) {
		h.reportClock(now)
		h.advance(now)
	}
}

// answer applies a request, or leaves it to the next holder, to which it will be sent again.
func (h *holder) answer(ctx context.Context, r request) {
	if !h.mayAdvance(ctx) && (len(h.attempts) == 0 || r.action == actionTrigger) {
		return
	}
	if r.action == actionStop && h.hasPreparedAttempt() { // the operator means an earlier run, and asks again
		return
	}

	h.hasDaemons = h.daemons.exist()
	if applied := h.handleRequest(wallClock(), r); applied && r.action == actionStop {
		for _, a := range h.attempts {
			a.stop(cronline.ErrStopped)
		}
		h.daemons.stop()
	}
}

// checkEligibility runs the check before an attempt is saved, so that a node that dies meanwhile
// loses no tick. It returns how long that took, which does not make the tick too late.
//
// Jobs that wait in the queue check meanwhile, all at once. Otherwise a slow check would be repeated
// for every few runs of a burst.
func (h *holder) checkEligibility() (took time.Duration, err error) {
	isCurrent := time.Since(h.checkedAt) < clockCheckInterval
	if (h.hasPreparedAttempt() || h.isWaiting()) && !isCurrent {
		start := time.Now()
		err = h.control.CheckEligibility(h.runCtx)
		h.checkedAt, took = time.Now(), time.Since(start)
	}
	if !h.isWaiting() {
		h.checkedAt = time.Time{}
	}
	return took, err
}

// leaveAttemptToNextHolder gives the attempt that it has begun, and not started, to the next holder.
func (h *holder) leaveAttemptToNextHolder(ctx context.Context) error {
	h.applyUnsaved(wallClock())
	return h.save(ctx)
}

// wait returns when something may have to be done, with the message that has arrived, if any.
func (h *holder) wait(ctx context.Context) (message string) {
	now, sleep := wallClock(), clockCheckInterval
	if at := h.wakeAt(now); !at.IsZero() && h.mayAdvance(ctx) {
		sleep = min(sleep, at.Sub(now))
	}
	if len(h.savedEnds) > 0 {
		sleep = min(sleep, h.savedEnds.dueAt().Sub(now))
	}
	if h.changed { // by markStarted
		sleep = 0
	}
	stop := ctx.Done()
	if len(h.attempts) > 0 { // drain ends them
		stop = nil
	}

	select {
	case <-h.attemptEnded:
	case message = <-h.lease.Messages():
	case <-h.line.Changed():
	case <-time.After(sleep):
	case <-stop:
	}
	h.savedEnds.flush(wallClock(), h.control.ReportRun)
	h.collectAttempts() // in any case: a run that has ended must not make a tick be skipped
	return message
}

func (h *holder) reportClock(now time.Time) {
	ahead := isAhead(h.Last, now)
	if ahead && !h.reportedAhead {
		h.log.Error("job's last tick is in the future, and none runs until then; correct the clocks, then use highlander cron reset", "last", h.format(h.Last))
	}
	h.reportedAhead = ahead
}

// save saves the state if it has changed. When the holder has to stop and its runs have ended, the
// save gets a little more time.
func (h *holder) save(ctx context.Context) error {
	if !h.changed {
		h.markSaved()
		return nil
	}
	h.noteOutput()
	data, err := h.encode()
	if err != nil {
		return fmt.Errorf("encode the job's state: %w", err)
	}

	attempts := slices.Clone(h.attempts)
	saving, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		for _, a := range attempts { // giving up would cut their drain short
			select {
			case <-a.finished:
			case <-h.runCtx.Done():
			case <-saving.Done():
			}
		}
		select {
		case <-time.After(h.timeToSave()):
			cancel()
		case <-saving.Done():
		}
	})()
	begin := time.Now()
	if err := h.control.State.Save(saving, data); err != nil {
		return fmt.Errorf("save the job's state: %w", err)
	}
	h.queueClient.noteSave(time.Since(begin))
	h.markSaved()
	for _, end := range h.ended { // only now: the next holder would report them again
		h.savedEnds.add(end)
	}
	h.ended = nil
	h.savedEnds.flush(wallClock(), h.control.ReportRun)
	h.line.Joined(h.joined)
	return nil
}

// timeToSave leaves the holder time to return before its lease expires.
func (h *holder) timeToSave() time.Duration {
	if expires := h.lease.Expires(); !expires.IsZero() {
		return min(lastSaveTimeout, (time.Until(expires)-returnMargin)/2)
	}
	return lastSaveTimeout
}

// wallClock returns the time without its monotonic reading, so that comparisons follow the clock.
func wallClock() time.Time { return time.Now().Round(0) }
