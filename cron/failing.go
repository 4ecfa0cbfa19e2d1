package cron

import (
	"context"
	"fmt"
	"time"

	"highlander/internal/base/nodename"
	"highlander/internal/base/safeerr"
	"highlander/internal/hooks"
)

const (
	// maxFailedTicks is how many ticks in a row may fail on one host before the job moves.
	maxFailedTicks = 3

	// lookupTimeout limits how long the question for another node holds up a tick.
	lookupTimeout = 500 * time.Millisecond
)

// failureCount counts the ticks that have failed in a row on one host. It is part of the state, so that
// a daily job gets away from a bad host although each deploy restarts its process.
type failureCount struct {
	Host  string `json:"h"` // a digest
	Ticks int    `json:"c"`
}

func hostDigest(node string) string { return digest(nodename.Host(safeerr.Line(node, maxNodeLen))) }

// countFailure updates the count after an attempt. A tick counts from its first failure on, since its
// retries may last until the next tick, which is to run elsewhere.
func (m *stateMachine) countFailure(run *entry) {
	switch {
	case run.Outcome == Succeeded:
		m.Failing = failureCount{}
	case run.Outcome == Interrupted || run.Manual || m.plan.failures(run) > 1:
	case m.Failing.Host == hostDigest(run.Node):
		m.Failing.Ticks++
	default:
		m.Failing = failureCount{Host: hostDigest(run.Node), Ticks: 1}
	}
}

// heir returns the node that is to take over a job that keeps failing on this host, or "".
// A holder that has made no attempt yet waits for a tick: an operator may have repaired the host,
// and moved the job back to try it.
func (h *holder) heir(ctx context.Context) string {
	failsHere := h.Failing.Ticks >= maxFailedTicks && h.Failing.Host == hostDigest(h.node)
	if ctx.Err() != nil || !failsHere || len(h.runsInProgress()) > 0 || len(h.attempts) > 0 || !h.attempted && !isDue(h.Next, wallClock()) {
		return ""
	}

	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	holder, err := h.cluster.Lookup(ctx, h.lease.ID)
	if err != nil {
		return ""
	}
	return holder.Next
}

// handOver returns the error that has the singleton give the job to its heir.
//
// The count stays until a tick has run elsewhere, as a deploy may bring the job back before that. An
// heir on this host may be another build, and gets one tick.
func (h *holder) handOver(ctx context.Context, heir string) error {
	failed := h.Failing.Ticks
	if hostDigest(heir) == h.Failing.Host {
		h.Failing.Ticks = maxFailedTicks - 1
		h.changed = true
	}
	if err := h.save(ctx); err != nil {
		return err
	}

	now := wallClock()
	until := now
	for range maxFailedTicks + 1 { // the last of their runs has time to end
		if next := nextTick(h.plan.schedule, until); !next.IsZero() {
			until = next
		}
	}
	return hooks.HandOverError{
		Err:       fmt.Errorf("%d ticks in a row have failed on this host", failed),
		GoLastFor: until.Sub(now),
	}
}
