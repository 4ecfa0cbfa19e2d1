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

// stalls records when the agent last stalled. Other nodes may have taken over during a stall, so a lease from before
// it is in doubt until the coordinator has confirmed it (rule Confirm). A wait of a fixed length would not do, because
// the next stall can use it up. All times are those of boottime.Now.
type stalls struct {
	tolerated time.Duration // the longest time between two turns of the agent that is not a stall
	turnAt    atomic.Int64  // when the agent last began a turn
	endedAt   atomic.Int64  // when the last stall ended
	noted     chan struct{} // buffered; signals a new stall

	// asking is held during a lookup. A node may have 100,000 leases, and asking for all at once could stall it again.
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

// isInDoubt also detects a stall that the agent has not noted yet: on waking, the caller may run first.
func (l *clusterLease) isInDoubt() bool {
	s := l.agent.stalls
	return s.isOverdue(boottime.Now()) || s.endedAt.Load() > l.confirmedAt.Load() // in the reverse order of noteTurn
}

// Confirm implements [hooks.Confirmer].
func (l *clusterLease) Confirm(ctx context.Context) bool {
	if !l.isInDoubt() {
		return true
	}
	ctx, cancel := l.Bind(ctx)
	defer cancel()
	for ctx.Err() == nil {
		if l.isListed(ctx) {
			l.confirmedAt.Store(int64(boottime.Now()))
			return true
		}
		retry.Sleep(ctx, lookupRetryEvery)
	}
	return false
}

// isListed asks the coordinator whether l is the lease of its id. Coordinators of all releases answer only when they
// have the claims of all nodes, and have resolved the conflicts between them.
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
	// The answer may have waited through another stall. Accept it if that stall was too short for a take-over, or
	// else a node that keeps stalling could never restart a child.
	isFresh := boottime.Now()-askedAt <= max(stalls.tolerated, c.cfg.Patience/2)
	return err == nil && isFresh && slices.ContainsFunc(found.Holders, func(h coordinator.Holder) bool {
		return h.Node == c.name && h.Token == l.Token()
	})
}

// confirmAfterStalls confirms the leases after each stall, until ctx ends. A restart long after a stall then does not
// depend on the coordinator.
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
