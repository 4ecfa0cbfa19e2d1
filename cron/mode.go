package cron

import "context"

// mode says what a holder may do about the ticks and retries that are due.
type mode int

const (
	// takingTicks is the normal mode: the holder starts whatever is due.
	takingTicks mode = iota

	// suspended means that the node fails the crontab's eligibility check. The holder postpones whatever would
	// start an attempt, and handles everything else.
	suspended

	// barred means that the crontab lets the job handle no ticks, for example because its line was removed.
	barred

	// finishing means that the job is on its way to another holder, because this holder is stopping, or because the
	// crontab has left this node after a failed check. The holder only records the ticks that its own run skips.
	finishing

	// stoppingRuns is like finishing, but the runs have been told to stop.
	stoppingRuns
)

// modeFor returns the mode of one step. hasEntered and isSuspended come from the job's crontab: see
// [cronline.Line.Enter] and [cronline.Spec.Suspended].
func (h *holder) modeFor(ctx context.Context, hasEntered, isSuspended bool) mode {
	switch {
	case h.runCtx.Err() != nil:
		return stoppingRuns
	case ctx.Err() != nil, isSuspended && !hasEntered:
		return finishing
	case !hasEntered:
		return barred
	case isSuspended:
		return suspended
	}
	return takingTicks
}

// mayDecide reports whether this holder is the one to decide about the job's ticks now.
func (m *stateMachine) mayDecide() bool {
	switch m.mode {
	case takingTicks, suspended:
		return true
	case finishing, stoppingRuns:
		return m.skipsTicks()
	}
	return false
}

// mayAdvance reports whether this holder handles the ticks and retries that are due. A suspended holder does so only
// if that starts no attempt: it records the ticks that its run skips, and drops an attempt that a pause has canceled.
func (m *stateMachine) mayAdvance() bool {
	if m.mode != suspended {
		return m.mayDecide()
	}
	isTriggered := m.awaitsRetry() && m.Run.Manual && m.Run.Attempts == 0 // such a run ignores a pause
	return m.skipsTicks() || m.Paused && !isTriggered
}

// skipsTicks reports whether new ticks are skipped because this holder has a run in progress.
func (m *stateMachine) skipsTicks() bool {
	return m.isRunning() && !m.awaitsReport() && !m.plan.Overlap
}

// isWaiting reports whether the job is waiting in its crontab's queue to start a run.
func (m *stateMachine) isWaiting() bool { return m.mode == takingTicks && m.queueClient.isWaiting() }
