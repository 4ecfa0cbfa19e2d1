package gossip

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"highlander/gossip/internal/coordinator"
	"highlander/internal/base/retry"
	"highlander/internal/sys/boottime"
)

// stalls records when the agent last stalled. Other nodes may have taken over during a stall, so a lease that
// began before the stall is in doubt until the coordinator has confirmed it (rule Confirm). Waiting for a
// fixed time instead would not be safe, because the node could spend that time in another stall. All times
// are values of boottime.Now.
type stalls struct {
	tolerated time.Duration // the longest time between two turns of the agent that is not a stall
	turnAt    atomic.Int64  // when the agent last began a turn
	endedAt   atomic.Int64  // when the last stall ended
	noted     chan struct{} // buffered; signals a new stall

	// asking is a semaphore that allows one lookup at a time. A node may have 100,000 leases, and looking them
	// all up at once could stall the node again.
	asking chan struct{}
}

func newStalls(tolerated, now time.Duration) *stalls {
	s := &stalls{tolerated: tolerated, noted: make(chan struct{}, 1), asking: make(chan struct{}, 1)}
	s.turnAt.Store(int64(now))
	return s
}

// noteTurn is called by the agent's goroutine at the beginning of each turn.
func (s *stalls) noteTurn(now time.Duration) {
	if s.isOverdue(now) {
		s.endedAt.Store(int64(now))
		select {
		case s.noted <- struct{}{}:
		default:
		}
	}
	s.turnAt.Store(int64(now))
}

func (s *stalls) isOverdue(now time.Duration) bool {
	return now-time.Duration(s.turnAt.Load()) > s.tolerated
}

// isInDoubt reports whether the agent has stalled since l was granted or last confirmed. It also detects a
// stall that the agent has not noted yet, because the caller may run before the agent when the process wakes.
func (l *clusterLease) isInDoubt() bool {
	s := l.agent.stalls
	return s.isOverdue(boottime.Now()) || s.endedAt.Load() > l.confirmedAt.Load() // reads in the reverse order of noteTurn's writes
}

// Confirm implements [hooks.Lease].
func (l *clusterLease) Confirm(ctx context.Context) bool {
	if !l.isInDoubt() {
		return true
	}
	ctx, cancel := l.Bind(ctx)
	defer cancel()
	for ctx.Err() == nil && !l.yieldsToOtherUser(ctx) {
		if l.isListed(ctx) {
			l.confirmedAt.Store(int64(boottime.Now()))
			return true
		}
		retry.Sleep(ctx, lookupRetryEvery)
	}
	return false
}

// isListed asks the coordinator whether l is still the current lease of its id. The coordinator answers
// only when it has received the claims of all nodes, and has resolved the conflicts between those claims.
func (l *clusterLease) isListed(ctx context.Context) bool {
	c, stalls := l.agent.c, l.agent.stalls
	select {
	case stalls.asking <- struct{}{}:
		defer func() { <-stalls.asking }()
	case <-ctx.Done():
		return false
	}

	askedAt := boottime.Now()
	found, err := c.lookUp(ctx, question{ID: l.id})
	// Another stall may have delayed the answer, which could then be outdated. Accept the answer if the delay
	// was too short for a take-over. Otherwise a node that keeps stalling could never restart a child.
	isFresh := boottime.Now()-askedAt <= max(stalls.tolerated, c.cfg.Patience/2)
	return err == nil && isFresh && slices.ContainsFunc(found.Holders, func(h coordinator.Holder) bool {
		return h.Node == c.name && h.Token == l.Token()
	})
}

// confirmAfterStalls confirms the leases right after each stall, until ctx ends. A child that restarts long
// after a stall then need not wait for the coordinator.
func (a *agent) confirmAfterStalls(ctx context.Context) {
	for {
		select {
		case <-a.stalls.noted:
		case <-ctx.Done():
			return
		}
		var leases []*clusterLease
		a.do(func() { leases = slices.Collect(maps.Values(a.leases)) })
		for _, l := range leases {
			if l.Token() != 0 {
				l.Confirm(ctx)
			}
		}
	}
}
