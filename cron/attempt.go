package cron

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/internal/base/safeerr"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

// attemptEnd is the result of one attempt, that is, of one call of Job.Run.
type attemptEnd struct {
	outcome    Outcome
	took       time.Duration
	cause      string
	err        error // what Job.Run returned; nil if the attempt ran on another node
	byOperator bool  // an operator stopped the attempt: see [cronline.ErrStopped]
	background Background
	detached   bool // Job.Run continues, only to supervise daemons: see [cronline.Detach]
	evidence   hooks.Evidence
}

// isPlannedStop reports whether a shutdown or a move has interrupted the attempt. It reads the text, because an
// attemptReport carries nothing else.
func (e attemptEnd) isPlannedStop() bool {
	isCause := func(err error) bool { return strings.HasPrefix(e.cause, err.Error()) }
	return e.outcome == Interrupted && (isCause(highlander.ErrShutdown) || isCause(highlander.ErrMoved))
}

// attempt is the holder's handle on one call of Job.Run, which runs in its own goroutine.
type attempt struct {
	// run is a copy of the entry that was saved when the attempt started. When only background
	// processes are left, it also has the command's outcome.
	run entry

	stop context.CancelCauseFunc
	slot cronline.Slot

	isStoppedByOperator bool
	hangOutcome         Outcome // what Job.OnResult has received because the attempt hangs; otherwise empty

	finished chan struct{} // closed when Job.Run has returned, or only supervises daemons
	returned chan struct{} // closed when Job.Run has returned

	// ends receives the result of the attempt. If the command has left background processes
	// running, a second value follows when those processes have ended.
	ends         chan attemptEnd
	inBackground bool // the command has ended, and its background processes are running

	readOutput  atomic.Pointer[func() string] // returns the latest output: see [cronline.ShowOutput]
	savedOutput runOutput                     // the output as holder.saveOutput last saved it
	outputDue   time.Time                     // the earliest time at which the output is saved again
}

// startAttempt calls Job.Run in a new goroutine. That goroutine calls wake after each result that
// it sends to attempt.ends.
func (p *plan) startAttempt(ctx context.Context, run entry, slot cronline.Slot, calls *openCalls, wake func()) *attempt {
	ctx, stop := context.WithCancelCause(ctx)
	a := &attempt{
		run:       run,
		stop:      stop,
		slot:      slot,
		finished:  make(chan struct{}),
		returned:  make(chan struct{}),
		ends:      make(chan attemptEnd, 2),
		outputDue: time.Now().Add(firstOutputAfter),
	}
	go func() {
		defer close(a.returned)
		defer stop(nil) // cancels the context for any goroutines that Job.Run has left behind
		call := cronline.Attempt{
			Tick:      run.Tick.time().In(p.Zone),
			OpenEnded: p.kind.OpenEnded,
			OnStarted: slot.Started,
			OnOutput:  func(read func() string) { a.readOutput.Store(&read) },
		}
		p.runOnce(ctx, calls.track(a, p.Run, wake), call, func(end attemptEnd) {
			a.ends <- end
			if end.background == "" {
				close(a.finished)
			}
			wake()
		})
	}()
	return a
}

// runOnce calls run with the job's time-out, and passes the result to the callback report, even
// after a panic. It calls report twice if the command leaves background processes: when the command
// ends, and when those processes end.
func (p *plan) runOnce(ctx context.Context, run func(context.Context) error, call cronline.Attempt, report func(attemptEnd)) {
	withoutTimeout := ctx
	if p.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, p.Timeout, ErrTimeout)
		defer cancel()
	}
	ctx = context.WithValue(ctx, hooks.RunKey{}, ctx)

	started, detached := time.Now(), false
	end := func(err error, background Background) {
		err = safeerr.Of(err)
		stopped := context.Cause(ctx)
		outcome, cause := p.outcomeOf(stopped, err)
		report(attemptEnd{
			outcome:    outcome,
			took:       time.Since(started),
			cause:      safeerr.HidePasswords(cause),
			err:        err,
			byOperator: errors.Is(stopped, cronline.ErrStopped),
			background: background,
			detached:   detached,
			evidence:   hooks.EvidenceOf(err),
		})
	}

	err := errors.New("the run called runtime.Goexit, as t.FailNow does")
	defer func() {
		if value := recover(); value != nil {
			stack := debug.Stack()
			err = &highlander.PanicError{Value: value, Stack: stack}
			p.Logger.Error("run panicked", "id", p.ID, "error", err, "stack", string(stack))
		}
		if !detached {
			end(err, "")
		}
	}()
	call.OnDetach = func(err error) context.Context {
		detached = true
		end(err, "")
		return withoutTimeout
	}
	call.OnBackground = func(err error) { end(err, BackgroundRunning) }
	err = hooks.CallChild(func() error { return run(cronline.WithAttempt(ctx, call)) })
}

// outcomeOf returns the outcome of an attempt whose Job.Run returned err. stopped is the cause with
// which the attempt's context was canceled, or nil. An attempt that was told to stop never
// succeeds, because Job.Run may return nil without having finished its work.
func (p *plan) outcomeOf(stopped, err error) (outcome Outcome, cause string) {
	switch {
	case stopped == ErrTimeout:
		return TimedOut, fmt.Sprintf("stopped after %v", p.Timeout)
	case errors.As(err, new(hooks.StarvedError)):
		return Interrupted, err.Error()
	case stopped != nil:
		return Interrupted, stopped.Error()
	case err == nil:
		return Succeeded, ""
	case errors.Is(err, ErrInterrupted):
		return Interrupted, fmt.Sprint(err)
	}
	return Failed, fmt.Sprint(err) // unlike err.Error, Sprint does not panic on a nil pointer in err
}

// startAttempt starts the attempt that has just been saved. It does so even during a shutdown,
// because the next holder would assume that a saved attempt has started, and would record it as
// interrupted.
//
// It undoes the attempt instead if the lease is lost, cannot be confirmed after a stall, or is about
// to move, or if the runs have been told to stop. The next holder then finds the attempt due.
func (h *holder) startAttempt(ctx context.Context) error {
	if !hooks.ConfirmLease(ctx) || !hooks.IsHeld(h.lease) || h.runCtx.Err() != nil {
		return cmp.Or(h.leaveAttemptToNextHolder(ctx), context.Cause(ctx), highlander.ErrLeaseLost)
	}
	if len(h.attempts) == 0 && !h.pin() {
		return cmp.Or(h.leaveAttemptToNextHolder(ctx), errAskedToMove)
	}

	h.attempted = true
	h.markStarted(wallClock())
	h.log.Info("run started", "tick", h.format(h.Run.Tick.time()), "attempt", h.Run.Attempts, "token", h.lease.Token())
	slot := h.queueClient.transferSlot()
	if h.runsFunctions { // a command reports its start itself
		slot.Started()
	}
	h.attempts = append(h.attempts, h.plan.startAttempt(h.runCtx, *h.Run, slot, h.calls, func() {
		select {
		case h.attemptEnded <- struct{}{}:
		default:
		}
	}))
	return nil
}

// pin keeps placement from moving the job or its crontab to another node during a run. It reports
// false if a move has been requested already. For @reboot it does nothing and reports true, because
// such a run may never end, and the job and its crontab could then never move.
func (h *holder) pin() bool {
	if h.plan.kind.OpenEnded {
		return true
	}
	if !h.control.Pin() {
		return false
	}
	if !h.line.Pin() {
		h.control.Unpin()
		return false
	}
	return true
}

// collectAttempts records the results that the attempts have sent, and allows the job and its
// crontab to move again when no attempt is left. It does not block.
func (h *holder) collectAttempts() {
	if len(h.attempts) == 0 {
		return
	}
	if h.runCtx.Err() != nil {
		h.mode = stoppingRuns
	}
	if h.attempts = slices.DeleteFunc(h.attempts, h.collect); len(h.attempts) == 0 {
		h.control.Unpin()
		h.line.Unpin()
	}
}

// collect records the results that one attempt has sent, and reports whether the attempt has
// finished, including its background processes.
func (h *holder) collect(a *attempt) bool {
	for len(a.ends) > 0 {
		end := h.explainLoss(h.explainDrain(<-a.ends))
		if end.detached {
			h.daemons.add(a)
		}
		if a.inBackground {
			h.endBackground(a.run, end)
			return true
		}

		h.recordEnd(a, end)
		// Free the attempt's slot in the crontab's queue as soon as the command has ended, because
		// its background processes may never end.
		h.queueClient.returnSlot(a.slot)
		if end.outcome.IsFailure() {
			h.line.AttemptFailed()
		}
		if end.background == "" {
			return true
		}
		a.inBackground, a.run.Outcome = true, end.outcome
	}
	return false
}

// recordEnd records the result of an attempt. Job.OnResult does not receive the same outcome twice.
func (h *holder) recordEnd(a *attempt, end attemptEnd) {
	known := len(h.recorded)
	h.endOwnAttempt(wallClock(), a.run, end)
	if end.outcome == a.hangOutcome {
		h.recorded = h.recorded[:known]
	}
}

// explainLoss adds the state of the server to the recorded cause if that has cost the attempt its lease.
func (h *holder) explainLoss(end attemptEnd) attemptEnd {
	if cause := h.control.LossCause(); cause != "" && end.cause == highlander.ErrLeaseLost.Error() {
		end.cause += "; the server was " + string(cause)
	}
	return end
}

// explainDrain names the setting in the recorded cause if the attempt was stopped because Job.Drain
// ran out. The cause in the run's context stays unchanged, because programs compare that error with ==.
func (h *holder) explainDrain(end attemptEnd) attemptEnd {
	if cause := context.Cause(h.runCtx); h.drained.Load() && cause != nil && end.cause == cause.Error() {
		setting := "--drain"
		if h.runsFunctions {
			setting = "Job.Drain"
		}
		end.cause += fmt.Sprintf("; the run outlasted %s of %v", setting, h.plan.Drain)
	}
	return end
}
