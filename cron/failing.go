package cron

import (
	"context"
	"fmt"
	"time"

	"highlander/internal/base/nodename"
	"highlander/internal/base/safeerr"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

const (
	// maxFailedTicks is how many ticks in a row may fail on one host before the job moves.
	maxFailedTicks = 3

	// lookupTimeout limits how long the search for a standby may delay a tick.
	lookupTimeout = 500 * time.Millisecond
)

// failureCount counts the ticks that have failed in a row on one host. It is saved in the state,
// because a count in memory would be reset by each deploy, and a daily job might then never leave a
// bad host.
type failureCount struct {
	Host  string `json:"h"` // a hash of the host's name: see hostDigest
	Ticks int    `json:"c"`
}

func hostDigest(node string) string {
	return cronline.Digest(nodename.Host(safeerr.Line(node, maxNodeLen)))
}

// countFailure updates state.Failing after an attempt. A tick is counted at its first failed
// attempt and not at its last, because the retries may continue until the next tick, and that tick
// should already run on another host. Interrupted attempts and triggered runs are not counted, and
// any success resets the count.
func (m *stateMachine) countFailure(run *entry) {
	switch {
	case run.Outcome == Succeeded:
		m.Failing = failureCount{}
	case run.Outcome == Interrupted || run.Manual || run.Failures > 1:
	case m.Failing.Host == hostDigest(run.Node):
		m.Failing.Ticks++
	default:
		m.Failing = failureCount{Host: hostDigest(run.Node), Ticks: 1}
	}
}

// heir returns the standby that should take over because the job keeps failing on this host, or ""
// if the job stays. A holder that has made no attempt yet keeps the job until a tick is due,
// because an operator may have repaired the host and moved the job back to trigger a run there.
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

// handOver saves the state, and returns the error that makes the singleton hand the job over to the
// standby heir.
//
// The count of failed ticks is not reset. So if a deploy brings the job back to this host before a
// tick has run elsewhere, the job leaves again. If heir is on the same host, the count is lowered
// so that heir gets to run one tick, because heir may have a corrected build.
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
	// Ask placement to choose this node last for the next maxFailedTicks ticks, so that another
	// host can show whether the job works there. One more tick gives the last of those runs time to
	// end.
	for range maxFailedTicks + 1 {
		if next := nextTick(h.plan.schedule, until); !next.IsZero() {
			until = next
		}
	}
	return hooks.HandOverError{
		Err:       fmt.Errorf("%d ticks in a row have failed on this host", failed),
		GoLastFor: until.Sub(now),
	}
}
