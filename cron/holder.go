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
	"highlander/internal/base/async"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

const (
	// clockCheckInterval is the longest time for which a holder sleeps before it reads the clock
	// again, because timers notice neither a change of the clock nor a suspension of the machine.
	clockCheckInterval = 10 * time.Second

	// lastSaveTimeout is how long a holder that is stopping waits for the cluster to confirm a
	// save.
	lastSaveTimeout = 5 * time.Second

	// returnMargin is how long before its lease expires a holder has to return, so that
	// highlander.WithExitOnOverrun does not end the process.
	returnMargin = hooks.ExitMargin + 100*time.Millisecond
)

// holder serves a job during one lease. It does the I/O for the stateMachine: it loads and saves
// the state, sleeps until the next tick, and starts attempts. Its fields belong to the goroutine
// that calls hold, unless their comments say otherwise.
type holder struct {
	stateMachine
	cluster highlander.Cluster
	lease   highlander.LeaseInfo
	control hooks.Control
	line    cronline.Line[Job]
	planFor func(cronline.Spec[Job]) *plan
	latest  *atomic.Pointer[plan] // the last result of planFor; atomic because drain reads it concurrently
	calls   *openCalls

	runCtx        context.Context // canceled when the runs have to stop
	drained       atomic.Bool     // Job.Drain has run out; atomic because drain sets it concurrently
	attempts      []*attempt      // the calls of Job.Run that have not finished
	daemons       daemons
	attemptEnded  chan struct{}  // signaled whenever an attempt has sent a result, or was told to stop
	attempted     bool           // an attempt has started during this lease
	checkedAt     time.Time      // when the eligibility check last ran while the job was queued; otherwise zero
	joined        *cronline.Join // the start time and history from the crontab that followLine applied last
	savedEnds     endQueue       // saved results of runs that wait to be passed to the singleton
	resultQueue   *async.Queue   // calls Job.OnResult
	reportedAhead bool           // reportClock has logged that the job's last tick is in the future
	hasHang       bool           // reportHangs has told the singleton of a run that hangs
}

// hold serves the job until ctx ends or the job cannot continue on this node. It returns only when
// all runs and daemons have ended, because the lease is released afterwards.
func (h *holder) hold(ctx context.Context) error {
	var draining sync.WaitGroup
	defer draining.Wait()
	runCtx, stopRun := context.WithCancelCause(context.WithoutCancel(ctx))
	h.runCtx = runCtx
	ctx, leave := context.WithCancelCause(ctx)
	defer leave(nil)
	draining.Add(1) // the deferred leave starts the goroutine at the latest
	context.AfterFunc(ctx, func() {
		defer draining.Done()
		stopRun(h.drain(ctx))
	})
	defer func() {
		if hooks.IsHeld(h.lease) {
			stopRun(highlander.ErrShutdown)
		} else { // a save can notice the lost lease before ctx is canceled
			stopRun(highlander.ErrLeaseLost)
		}
		// Wait for the results of the remaining attempts, so that they can be sent to the next
		// holder.
		for len(h.attempts) > 0 {
			<-h.attemptEnded
			h.collectAttempts()
		}
		h.queueClient.releaseSlots()
		// Pass the singleton the saved results that savedEnds is still delaying. They exist only in
		// this holder's queue, so the next holder cannot pass them on.
		for _, end := range h.savedEnds {
			h.control.ReportRun(end.RunEnd)
		}
		h.daemons.wait()
	}()

	err := h.load(ctx)
	if err == nil {
		err = h.serve(ctx)
	}
	if errors.As(err, new(hooks.IneligibleError)) && len(h.attempts) > 0 {
		// This node has become ineligible. As in a move, the runs get Job.Drain to finish.
		leave(highlander.ErrMoved)
		return cmp.Or(h.serve(ctx), err)
	}
	if cause := context.Cause(ctx); cause != nil && errors.Is(err, cause) {
		return nil
	}
	return err
}

// drain is called when ctx has ended. It blocks until the runs have to stop, and returns the cause. After a
// shutdown or a move, drain waits for Job.Drain, or until the lease is lost. After any other
// cause, drain returns at once. drain needs its own goroutine, because the holder's goroutine may
// be blocked in a save.
func (h *holder) drain(ctx context.Context) error {
	cause := context.Cause(ctx)
	// Compare with ==, because the other causes of a stop also match ErrShutdown under errors.Is.
	if cause != highlander.ErrShutdown && cause != highlander.ErrMoved {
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

// load reads the job's state from the checkpoint and calls takeOver, or creates the state if there
// is no checkpoint. If the checkpoint is damaged or not a job's, load waits for an operator's
// reset.
func (h *holder) load(ctx context.Context) error {
	data, err := h.control.State.Load(ctx)
	if err != nil {
		return fmt.Errorf("load the job's state: %w", err)
	}
	h.catchUpFrom = hooks.NodeOf(h.cluster).CatchUpFrom
	if len(data) == 0 {
		h.state = newState(h.plan, wallClock())
		h.changed = true
		// A job that was added to a named crontab starts after the time that the crontab gives it.
		// If an edit has only changed the job's id, that is the last tick under its former id.
		if join := h.line.Spec().Join; join != nil {
			h.setLast(h.plan, join.After)
		}
		return nil
	}

	h.state, err = decodeState(data)
	switch {
	case errors.Is(err, errNewerFormat): // a node with a newer release can serve the job
		return err
	case err != nil:
		h.log.Error("job does not run: its id has a checkpoint that it cannot read; use another id, or discard the checkpoint with highlander cron reset", "error", err)
		hooks.SetStuck(ctx, fmt.Errorf("its checkpoint cannot be read (%w); use another id, or highlander cron reset", err))
		defer hooks.SetStuck(ctx, nil)
		return h.awaitReset(ctx)
	}

	// A job is retired when its id is forgotten: by an operator, or after its removal from a crontab or
	// a supervisor. The comparison keeps a restart under the same lease from counting as a return.
	wasRetired := h.control.WasForgotten() && h.Last.Before(h.lease.Since)
	h.followLine(wallClock(), h.line.Spec())
	h.repeatAcknowledgement()

	// A retired job does not catch up on the ticks of its absence. If its crontab has said after which
	// time the job starts (h.joined), that time applies.
	if wasRetired && h.joined == nil {
		h.join(&cronline.Join{After: h.lease.Since})
	}

	// Wait for the previous holder to send the results of its runs only if leases expire, as on a
	// server, where a holder can lose its lease and reconnect soon. In other clusters, a holder
	// that leaves a run unfinished has died, or is unreachable for an unknown time.
	h.takeOver(wallClock(), !wasRetired && !h.lease.Expires().IsZero())

	// A line that only returns to an earlier id was never retired, and has inherited its current failures.
	if inherits := h.joined != nil && h.joined.Former != nil; wasRetired && !inherits {
		h.dropFailures()
	}

	if h.Paused {
		h.log.Info("job is paused, and starts no tick until it is resumed")
	}
	return nil
}

// awaitReset waits for an operator's reset request, and then replaces the unreadable state with a
// new state.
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

// serve is the holder's main loop. Unless it fails, it returns when ctx has ended and the result of
// the last attempt is saved.
func (h *holder) serve(ctx context.Context) error {
	// On return, tell the crontab's queue only about the job's next run. The runs in progress end
	// with this holder, so other jobs must not keep waiting for them.
	defer func() { h.line.Announce(h.nextRunToAnnounce(wallClock()), false) }()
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
		h.reportHangs(ctx)
	}
}

// errAskedToMove says that an attempt was not started because the job or its crontab has been asked
// to move to another node. The holder's context is about to be canceled.
var errAskedToMove = errors.New("asked to move")

// step is one pass of the main loop. It applies message, which is an operator's request, an earlier
// holder's attemptReport, or empty. It handles the ticks and retries that are due, and saves the
// state. If an attempt was prepared, step then starts it.
func (h *holder) step(ctx context.Context, message string) error {
	hasEntered := ctx.Err() == nil && h.line.Enter()
	if hasEntered {
		defer func() { h.line.Leave(len(h.openRuns())+len(h.attempts) == 0 && !h.changed) }()
	}
	spec := h.line.Spec()
	h.mode = h.modeFor(ctx, hasEntered, spec.Suspended)
	h.followLine(wallClock(), spec)
	if r, ok := parseReport(message); ok {
		h.applyReport(wallClock(), r)
	}
	if heir := h.heir(ctx); heir != "" {
		return h.handOver(ctx, heir)
	}

	h.advanceNow(ctx)
	if r, ok := parseRequest(message); ok {
		h.answer(r)
	}
	for {
		checkBegan := time.Now()
		if ineligible := h.checkEligibility(); ineligible != nil && h.runCtx.Err() == nil {
			return cmp.Or(h.leaveAttemptToNextHolder(ctx), ineligible)
		}
		if h.hasPreparedAttempt() && !h.line.CheckNode(h.dueSince()) {
			return h.leaveAttemptToNextHolder(ctx) // or to this holder, if the check passes again
		}
		checkTime := time.Since(checkBegan)
		if err := h.save(ctx); err != nil || !h.hasPreparedAttempt() {
			return err
		}
		// The save may have taken so long that the attempt must not start now. The time spent on
		// the eligibility check does not count as lateness.
		if now := wallClock().Add(-checkTime); !h.dropIfLate(now) && !h.requeueIfLate(now) {
			return h.startAttempt(ctx)
		}
		h.advanceNow(ctx)
	}
}

func (h *holder) advanceNow(ctx context.Context) {
	if ctx.Err() != nil { // it may have ended during a save
		h.mode = max(h.mode, finishing)
	}
	if now := wallClock(); h.mayAdvance() {
		h.reportClock(now)
		h.advance(now)
	}
}

// answer applies an operator's request, or ignores it if this holder cannot apply it now, for
// example because it is stopping. Ignoring is safe, because the client repeats a request until some
// holder has saved a reply.
func (h *holder) answer(r request) {
	if !h.mayDecide() && (len(h.attempts) == 0 || r.action == actionTrigger) {
		return
	}
	if r.action == actionStop && h.hasPreparedAttempt() {
		// A prepared attempt has no context to cancel yet, so it would start in spite of the stop.
		// Ignore the request for now; the client will resend it.
		return
	}

	h.hasDaemons = h.daemons.exist()
	if applied := h.handleRequest(wallClock(), r); applied && r.action == actionStop {
		for _, a := range h.attempts {
			a.stop(cronline.ErrStopped)
			a.isStoppedByOperator = true
		}
		h.daemons.stop()
	}
}

// checkEligibility runs the node's eligibility check (--only-if) if an attempt is prepared or
// queued. The check comes before the attempt is saved, so that a node that dies during the check
// loses no tick. A job of a named crontab has no check of its own: see Line.CheckNode.
//
// A job that waits in its crontab's queue runs the check during that wait, and trusts the result
// for clockCheckInterval. If each job ran the check only when its turn came, the durations of all
// the checks would add up.
func (h *holder) checkEligibility() (err error) {
	isCurrent := time.Since(h.checkedAt) < clockCheckInterval
	if (h.hasPreparedAttempt() || h.isWaiting()) && !isCurrent {
		err = h.control.CheckEligibility(h.runCtx)
		h.checkedAt = time.Now()
	}
	if !h.isWaiting() {
		h.checkedAt = time.Time{}
	}
	return err
}

// dueSince returns the time at which the prepared attempt became due. For the run of an @reboot job at
// a take-over it returns the zero time, so that all such jobs of a crontab share one eligibility
// check.
func (h *holder) dueSince() time.Time {
	if h.plan.kind.RunsAtTakeOver && !h.Run.Manual {
		return time.Time{}
	}
	return h.Run.dueAt()
}

// leaveAttemptToNextHolder undoes the attempt that is prepared but not started, and saves the
// state, so that the next holder finds the attempt due.
func (h *holder) leaveAttemptToNextHolder(ctx context.Context) error {
	h.applyUnsaved(wallClock())
	return h.save(ctx)
}

// wait sleeps until the next step may have work: a tick or retry is due, an attempt or a pause has
// ended, a run hangs, the crontab or its queue has changed, ctx has ended, or a message for the job has arrived.
// It returns that message, or "".
func (h *holder) wait(ctx context.Context) (message string) {
	now, sleep := wallClock(), h.untilNextHang()
	if at := h.wakeAt(now); !at.IsZero() && h.mayAdvance() {
		sleep = min(sleep, at.Sub(now))
	}
	if h.PausedUntil != 0 {
		sleep = min(sleep, h.PausedUntil.time().Sub(now))
	}
	if len(h.savedEnds) > 0 {
		sleep = min(sleep, h.savedEnds.dueAt().Sub(now))
	}
	if h.changed { // save the state at once, because markStarted has corrected a start time in it
		sleep = 0
	}
	stop := ctx.Done()
	// While attempts are running, wait for their end and not for ctx. holder.drain stops them.
	if len(h.attempts) > 0 {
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
	// Collect the attempts' results no matter what ended the sleep. Otherwise a run that has ended
	// would still look running, and a due tick would be skipped.
	h.collectAttempts()
	return message
}

// reportClock logs an error, once, if the saved last tick is in the future.
func (h *holder) reportClock(now time.Time) {
	ahead := isAhead(h.Last, now)
	if ahead && !h.reportedAhead {
		h.log.Error("job's last tick is in the future, and none runs until then; correct the clocks, then use highlander cron reset", "last", h.format(h.Last))
	}
	h.reportedAhead = ahead
}

// save writes the state to the checkpoint if it has changed, and waits for the cluster's
// confirmation. The end of ctx does not abort the write at once: the write may continue until the
// attempts have ended or were told to stop, and then for timeToSave.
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
		// Wait for the attempts before canceling the save. A canceled save fails and ends the
		// holder, which would stop the attempts before Job.Drain is over.
		for _, a := range attempts {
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
	if h.runsFunctions {
		h.control.SetNextStart(h.nextStartElsewhere(wallClock()))
	}
	h.markSaved()
	// Pass results to the singleton only after the save. Otherwise, if the save failed, the next
	// holder would record and pass on the same results again.
	for _, end := range h.ended {
		h.savedEnds.add(end)
	}
	h.ended = nil
	h.savedEnds.flush(wallClock(), h.control.ReportRun)
	h.announceResults()
	h.line.Joined(h.joined)
	return nil
}

// timeToSave returns how long a holder that is stopping may wait for a save, and still return
// before its lease expires.
func (h *holder) timeToSave() time.Duration {
	if expires := h.lease.Expires(); !expires.IsZero() {
		return min(lastSaveTimeout, (time.Until(expires)-returnMargin)/2)
	}
	return lastSaveTimeout
}

// wallClock returns the current time without its monotonic reading, so that comparisons with ticks
// follow changes of the system clock.
func wallClock() time.Time { return time.Now().Round(0) }
