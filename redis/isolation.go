package redis

import (
	"slices"
	"sync"
	"time"

	"highlander/internal/hooks"
)

// This file collects the facts from which package leasing infers that a netsplit has cut off the primary.

// maxReplicaLag is the longest silence of a replica that still counts. A replica reports once a second. After a
// netsplit it stays connected for a minute, but its lag grows.
const maxReplicaLag = 3 * time.Second

// sentinelState is what a node knows about the Sentinels of its primary. It is zero without Sentinels.
type sentinelState struct {
	downAfter time.Duration // see location.downAfter
	areSilent bool          // the Sentinels that do not answer can replace the primary by themselves
	heardAt   time.Time     // when that was last not so
}

type sentinelTracker struct {
	mu    sync.Mutex
	state sentinelState
}

func (t *sentinelTracker) get() sentinelState {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.state
}

// noteSearch records the result of a search. A Sentinel that refuses this node is not cut off from it, so a
// refusal is no sign of a netsplit.
func (t *sentinelTracker) noteSearch(s survey, began time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	silent := s.voters - len(s.votes)
	t.state.downAfter = s.downAfter
	t.state.areSilent = s.mode == sentinelMode && 2*silent > s.voters && !s.isRefused && !s.knowsNoReplica
	if !t.state.areSilent {
		t.state.heardAt = began
	}
}

// noteAnswers records when each Sentinel of a majority has last answered.
func (t *sentinelTracker) noteAnswers(times []time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if all := slices.MinFunc(times, time.Time.Compare); all.After(t.state.heardAt) {
		t.state.heardAt = all
	}
}

// isolation is what the last successful write has found. A primary that is down reports nothing, so an outage of
// the whole deployment does not count as a netsplit.
type isolation struct {
	sentinels     sentinelState
	lacksReplica  bool
	replicaSeenAt time.Time // only while the Sentinels are silent
}

// noteReplicaLag records the result of swap.lua, for a write that began while the Sentinels were in a state.
func (s *redisStore) noteReplicaLag(sentinels sentinelState, lag time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := &s.isolation
	i.sentinels, i.lacksReplica = sentinels, lag < 0 || lag > maxReplicaLag
	if sentinels.areSilent && lag >= 0 {
		i.replicaSeenAt = time.Now().Add(-lag - time.Second) // the lag is rounded
	}
}

// Isolation implements [hooks.Monitored].
func (s *redisStore) Isolation() hooks.Isolation {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.isolation
	if !i.lacksReplica || i.sentinels.downAfter == 0 {
		return hooks.Isolation{}
	}
	return hooks.Isolation{
		FailOverAfter:   i.sentinels.downAfter,
		WithoutMonitors: time.Since(i.sentinels.heardAt),
		WithoutReplica:  time.Since(i.replicaSeenAt),
	}
}
