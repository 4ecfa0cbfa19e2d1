package cron

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/internal/base/safeerr"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

// attemptEnd is how one call of Job.Run has ended.
type attemptEnd struct {
	outcome    Outcome
	took       time.Duration
	cause      string
	byOperator bool // the cause is [cronline.ErrStopped]
	background Background
	detached   bool // Job.Run goes on for its daemons: see [cronline.Detach]
	evidence   hooks.Evidence
}

// attempt is one call of Job.Run, as its holder sees it.
type attempt struct {
	run  entry // at the start; with the outcome of its command once it is in the background
	stop context.CancelCauseFunc
	slot cronline.Slot

	finished chan struct{} // closed when Job.Run has returned, or has only daemons left
	returned chan struct{} // closed when Job.Run has returned

	// ends gets the result. If that has BackgroundRunning, the end of the background work follows.
	ends         chan attemptEnd
	inBackground bool // the holder has received such a result

	readOutput  atomic.Pointer[func() string] // see [cronline.ShowOutput]
	savedOutput runOutput                     // by saveOutput
	outputDue   time.Time
}

// startAttempt calls Job.Run in a goroutine, which calls wake after each send to attempt.ends.
func (p *plan) startAttempt(ctx context.Context, run entry, slot cronline.Slot, wake func()) *attempt {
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
		defer stop(nil) // ends goroutines that Run leaves behind
		call := cronline.Attempt{
			Tick:      run.Tick.time().In(p.Zone),
			OpenEnded: p.kind.OpenEnded,
			OnStarted: slot.Started,
			OnOutput:  func(read func() string) { a.readOutput.Store(&read) },
		}
		p.runOnce(ctx, call, func(end attemptEnd) {
			a.ends <- end
			if end.background == "" {
				close(a.finished)
			}
			wake()
		})
	}()
	return a
}

// runOnce calls Job.Run, and reports how it has ended.
func (p *plan) runOnce(ctx context.Context, call cronline.Attempt, report func(attemptEnd)) {
	withoutTimeout := ctx
	if p.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, p.Timeout, ErrTimeout)
		defer cancel()
	}

	started, detached := time.Now(), false
	end := func(err error, background Background) {
		err = safeerr.Of(err)
		stopped := context.Cause(ctx)
		outcome, cause := p.outcomeOf(stopped, err)
		report(attemptEnd{
			outcome:    outcome,
			took:       time.Since(started),
			cause:      safeerr.HidePasswords(cause),
			byOperator: errors.Is(stopped, cronline.ErrStopped),
			background: background,
			detached:   detached,
			evidence:   hooks.EvidenceOf(err),
		})
	}

	err := errors.New("the run called runtime.Goexit, as t.FailNow does")
	defer func() {
		if value := recover(); value != nil {
			err = &highlander.PanicError{Value: value}
			p.Logger.Error("run panicked", "id", p.ID, "error", err, "stack", string(debug.Stack()))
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
	err = p.Run(cronline.WithAttempt(ctx, call))
}

// outcomeOf returns the outcome of an attempt that returned err. If it was told to stop, nil does
// not mean that its work is done.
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
	return Failed, fmt.Sprint(err) // unlike err.Error, it survives a nil pointer in err
}

// startAttempt starts the attempt that has been saved. No other node will start it, so it starts
// even during a shutdown.
func (h *holder) startAttempt(ctx context.Context) error {
	if !hooks.IsHeld(h.lease) || h.runCtx.Err() != nil {
		return cmp.Or(h.leaveAttemptToNextHolder(ctx), context.Cause(ctx), highlander.ErrLeaseLost)
	}
	if len(h.attempts) == 0 && !h.pin() {
		return cmp.Or(h.leaveAttemptToNextHolder(ctx), errAskedToMove)
	}

	h.attempted = true
	h.markStarted(wallClock())
	h.log.Info("run started", "tick", h.format(h.Run.Tick.time()), "attempt", h.Run.Attempts, "token", h.lease.Token())
	h.attempts = append(h.attempts, h.plan.startAttempt(h.runCtx, *h.Run, h.queueClient.transferSlot(), func() {
		select {
		case h.attemptEnded <- struct{}{}:
		default:
		}
	}))
	return nil
}

// pin keeps placement from moving the job or its crontab during a run, and reports false if it is
// too late for that. A run that may never end is not pinned, or they could never move.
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

// collectAttempts records what the attempts have sent. It does not block.
func (h *holder) collectAttempts() {
	if len(h.attempts) == 0 {
		return
	}
	h.leaving = h.runCtx.Err() != nil
	if h.attempts = slices.DeleteFunc(h.attempts, h.collect); len(h.attempts) == 0 {
		h.control.Unpin()
		h.line.Unpin()
	}
}

// collect records what an attempt has sent, and reports whether it is over.
func (h *holder) collect(a *attempt) bool {
	for len(a.ends) > 0 {
		end := h.explainDrain(<-a.ends)
		if end.detached {
			h.daemons.add(a)
		}
		if a.inBackground {
			h.endBackground(a.run, end)
			return true
		}

		h.endOwnAttempt(wallClock(), a.run, end)
		h.queueClient.returnSlot(a.slot) // background processes may never end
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

// explainDrain names the setting that would have given a run more time. The run itself gets the plain
// cause, which programs compare with ==.
func (h *holder) explainDrain(end attemptEnd) attemptEnd {
	if cause := context.Cause(h.runCtx); h.drained.Load() && cause != nil && end.cause == cause.Error() {
		end.cause += fmt.Sprintf("; the run outlasted --drain of %v", h.plan.Drain)
	}
	return end
}
