package cron

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"highlander"
)

const (
	// clockCheckInterval is the longest sleep. Timers notice neither a change of the clock nor
	// the time for which the machine was suspended.
	clockCheckInterval = 10 * time.Second

	// lastSaveTimeout is how long a holder that is stopping waits for a save.
	lastSaveTimeout = 5 * time.Second
)

// holder serves a job during one lease. The goroutine of serve owns all fields.
type holder struct {
	ledger
	lease highlander.LeaseInfo

	runCtx        context.Context // ends when a run has to stop
	attempt       chan attemptEnd // nil unless an attempt is going
	reportedAhead bool
}

// attemptEnd is how one call of Job.Run has ended.
type attemptEnd struct {
	outcome Outcome
	took    time.Duration
	cause   string
}

// hold is the child of the job's singleton. After an error it is started again, and loads
// what was saved.
func (p *plan) hold(ctx context.Context) error {
	lease, _ := highlander.FromContext(ctx)
	h := &holder{lease: lease}
	h.ledger = ledger{plan: p, node: lease.Node, log: p.Logger.With("id", lease.ID, "node", lease.Node)}

	var draining sync.WaitGroup
	defer draining.Wait()
	runCtx, stopRun := context.WithCancelCause(context.WithoutCancel(ctx))
	h.runCtx = runCtx
	draining.Go(func() { stopRun(p.drain(ctx, runCtx, lease)) })
	defer func() {
		stopRun(highlander.ErrShutdown)
		if h.attempt != nil {
			<-h.attempt
		}
	}()

	err := h.load(ctx)
	if err == nil {
		err = h.serve(ctx)
	}
	if cause := context.Cause(ctx); cause != nil && errors.Is(err, cause) {
		return nil
	}
	return err
}

// drain returns when a run has to stop, and why. It has its own goroutine, since that of the
// holder may be waiting for a save.
func (p *plan) drain(ctx, runCtx context.Context, lease highlander.LeaseInfo) error {
	select {
	case <-ctx.Done():
	case <-runCtx.Done():
		return nil
	}
	cause := context.Cause(ctx)
	if cause != highlander.ErrShutdown && cause != highlander.ErrMoved { // errors.Is would match every cause
		return cause
	}

	select {
	case <-time.After(p.Drain):
	case <-lease.Done():
		return highlander.ErrLeaseLost
	case <-runCtx.Done():
	}
	return cause
}

func (h *holder) load(ctx context.Context) error {
	data, err := h.lease.Load(ctx)
	if err != nil {
		return fmt.Errorf("load the job's state: %w", err)
	}
	if len(data) == 0 {
		h.state = newState(h.plan, wallClock())
		h.changed = true
		return nil
	}

	h.state, err = decodeState(data)
	switch {
	case errors.Is(err, errNewerFormat): // another node may be able to read it
		return err
	case err != nil:
		h.log.Error("job does not run: its id has a checkpoint that it cannot read; use another id, or discard the checkpoint with highlander cron reset", "error", err)
		return h.awaitReset(ctx)
	}
	h.takeOver(wallClock())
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
	var message string
	for {
		// A holder that is stopping leaves the ticks to the next one, except those that it skips.
		if now := wallClock(); ctx.Err() == nil || h.attempt != nil {
			h.reportClock(now)
			h.advance(now)
			if r, ok := parseRequest(message); ok {
				h.handleRequest(now, r)
			}
		}
		if err := h.save(ctx); err != nil {
			return err
		}

		// The tick is saved, so no other node will start it: start it even during a shutdown.
		if h.isRunning() && h.attempt == nil {
			if h.dropIfLate(wallClock()) {
				message = ""
				continue
			}
			h.startAttempt()
		}
		if ctx.Err() != nil && h.attempt == nil {
			return nil
		}
		message = h.wait(ctx)
	}
}

// wait returns when something may have to be done, with the message that has arrived, if any.
func (h *holder) wait(ctx context.Context) (message string) {
	sleep := clockCheckInterval
	if at := h.wakeAt(); !at.IsZero() {
		sleep = min(sleep, at.Sub(wallClock()))
	}
	stop := ctx.Done()
	if h.attempt != nil { // drain ends it
		stop = nil
	}

	select {
	case end := <-h.attempt:
		h.finishAttempt(end)
	case message = <-h.lease.Messages():
	case <-time.After(sleep):
	case <-stop:
	}

	select {
	case end := <-h.attempt: // a run that has ended must not make a tick be skipped
		h.finishAttempt(end)
	default:
	}
	return message
}

func (h *holder) reportClock(now time.Time) {
	ahead := isAhead(h.Last, now)
	if ahead && !h.reportedAhead {
		h.log.Error("job's last tick is in the future, and none runs until then; correct the clocks, then use highlander cron reset", "last", h.format(h.Last))
	}
	h.reportedAhead = ahead
}

// save saves the state if it has changed. When ctx ends, the save gets a little more time.
func (h *holder) save(ctx context.Context) error {
	if !h.changed {
		return nil
	}
	data, err := h.encode()
	if err != nil {
		return fmt.Errorf("encode the job's state: %w", err)
	}

	saving, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		select {
		case <-time.After(h.timeToSave()):
			cancel()
		case <-saving.Done():
		}
	})()
	if err := h.lease.Save(saving, data); err != nil {
		return fmt.Errorf("save the job's state: %w", err)
	}
	h.markSaved()
	return nil
}

// timeToSave leaves the holder time to return before its lease expires.
func (h *holder) timeToSave() time.Duration {
	if expires := h.lease.Expires(); !expires.IsZero() {
		return min(lastSaveTimeout, time.Until(expires)/2)
	}
	return lastSaveTimeout
}

// hasLease also reads the clock: after a freeze, the cluster may not have noticed the loss yet.
func (h *holder) hasLease() bool {
	select {
	case <-h.lease.Done():
		return false
	default:
		expires := h.lease.Expires()
		return expires.IsZero() || time.Until(expires) > 0
	}
}

func (h *holder) startAttempt() {
	ended := make(chan attemptEnd, 1)
	h.attempt = ended
	if !h.hasLease() {
		ended <- attemptEnd{outcome: Interrupted, cause: "the lease was lost before the run could start"}
		return
	}

	tick := h.Run.Tick.time().In(h.plan.Zone)
	h.log.Info("run started", "tick", h.format(tick), "attempt", h.Run.Attempts, "token", h.lease.Token())
	go h.plan.runOnce(context.WithValue(h.runCtx, tickKey{}, tick), ended)
}

func (h *holder) finishAttempt(end attemptEnd) {
	h.attempt = nil
	h.endAttempt(wallClock(), end.outcome, end.took, end.cause)
}

// runOnce calls Job.Run, and sends how it has ended.
func (p *plan) runOnce(ctx context.Context, ended chan<- attemptEnd) {
	ctx, cancel := context.WithCancel(ctx) // ends goroutines that Run leaves behind
	defer cancel()
	if p.Timeout > 0 {
		ctx, cancel = context.WithTimeoutCause(ctx, p.Timeout, ErrTimeout)
		defer cancel()
	}

	started := time.Now()
	err := errors.New("the run called runtime.Goexit, as t.FailNow does")
	defer func() {
		if value := recover(); value != nil {
			err = &highlander.PanicError{Value: value}
			p.Logger.Error("run panicked", "id", p.ID, "error", err, "stack", string(debug.Stack()))
		}
		outcome, cause := p.judge(context.Cause(ctx), err)
		ended <- attemptEnd{outcome: outcome, took: time.Since(started), cause: cause}
	}()
	err = p.Run(ctx)
}

// judge returns the outcome of an attempt that returned err. If it was told to stop, nil does
// not mean that its work is done.
func (p *plan) judge(stopped, err error) (outcome Outcome, cause string) {
	switch {
	case stopped == ErrTimeout:
		return TimedOut, fmt.Sprintf("stopped after %v", p.Timeout)
	case stopped != nil:
		return Interrupted, stopped.Error()
	case err == nil:
		return Succeeded, ""
	case errors.Is(err, ErrInterrupted):
		return Interrupted, fmt.Sprint(err)
	}
	return Failed, fmt.Sprint(err) // unlike err.Error, it survives a nil pointer in err
}

// wallClock returns the time without its monotonic reading, so that comparisons follow the clock.
func wallClock() time.Time { return time.Now().Round(0) }
