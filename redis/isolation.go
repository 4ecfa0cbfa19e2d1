package redis

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"highlander/internal/hooks"
)

// This file collects the facts from which package leasing infers that a netsplit has cut off the primary.

// maxReplicaLag is the longest silence of a replica that still counts. A replica reports once a second. After a
// netsplit it stays connected for a minute, but its lag grows.
const maxReplicaLag = 3 * time.Second

// ackTimeout limits how long a write waits for the replicas, if it may not call INFO.
const ackTimeout = 500 * time.Millisecond

// swap.lua returns these in place of a lag.
const (
	lagMissing = -1 // too few replicas are connected
	lagUnknown = -2 // INFO is not allowed
)

// sentinelState is what a node knows about the Sentinels of its primary. It is zero without Sentinels.
type sentinelState struct {
	downAfter time.Duration // see location.downAfter
	replicas  int           // see replicasToSee
	heardAt   time.Time     // when replicas was last 0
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

// replicasToSee returns how many replicas the primary must have to rule out a fail-over that this node would miss.
// hasHeard says whether the node has ever reached most Sentinels.
func (s *survey) replicasToSee(hasHeard bool) int {
	// A Sentinel that refuses this node is not cut off from it.
	reached := len(s.votes) + s.refusals
	switch {
	case s.mode != sentinelMode || 2*reached >= s.voters:
		return 0
	case 2*reached >= s.servers.sentinels:
		// The silent Sentinels are a majority only with those that are gone. Nothing but a primary without any
		// replica suggests that they have returned behind a netsplit.
		return min(1, s.servers.replicas)
	case !hasHeard && !s.servers.isCutOff:
		// The node reaches the Sentinels only through a load balancer, and they reach each other. Otherwise each restart
		// of a replica would stop the work.
		return min(1, s.servers.replicas)
	}
	return s.servers.replicas
}

// noteSearch records the result of a search.
func (t *sentinelTracker) noteSearch(s survey, began time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.state.downAfter, t.state.replicas = s.downAfter, s.replicasToSee(!t.state.heardAt.IsZero())
	if t.state.replicas == 0 {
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
	replicaSeenAt time.Time // when all were last there; only while the Sentinels are silent
}

// runSwap runs swap.lua, and records whether the primary has the replicas that it needs.
func (s *redisStore) runSwap(ctx context.Context, primary *pool, sentinels sentinelState, args []any) error {
	var on interface {
		redis.Scripter
		Do(ctx context.Context, args ...any) *redis.Cmd
	} = primary
	if client, ok := primary.UniversalClient.(*redis.Client); ok && sentinels.replicas > 0 {
		conn := client.Conn() // WAIT applies to the writes of its own connection
		defer func() { _ = conn.Close() }()
		on = conn
	}

	lag, err := swapScript.Run(ctx, on, []string{s.hash}, args...).Int64()
	if err != nil {
		return err
	}
	if lag == lagUnknown {
		// Unlike INFO, WAIT is not in the category @dangerous. If it fails too, the replicas count as missing.
		lag = lagMissing
		if acks, _ := on.Do(ctx, "wait", sentinels.replicas, ackTimeout.Milliseconds()).Int(); acks >= sentinels.replicas {
			lag = 0
		}
	}
	s.noteReplicaLag(sentinels, time.Duration(lag)*time.Second)
	return nil
}

// noteReplicaLag records the result of swap.lua, for a write that began while the Sentinels were in a state.
func (s *redisStore) noteReplicaLag(sentinels sentinelState, lag time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := &s.isolation
	i.sentinels, i.lacksReplica = sentinels, lag < 0 || lag > maxReplicaLag
	if sentinels.replicas > 0 && lag >= 0 {
		i.replicaSeenAt = time.Now().Add(-lag - time.Second) // the lag is rounded
	}
}

// soughtReplicas returns how many replicas the last successful write has looked for.
func (s *redisStore) soughtReplicas() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isolation.sentinels.replicas
}

// Isolation implements [hooks.Monitored].
func (s *redisStore) Isolation() hooks.Isolation {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.isolation
	if !i.lacksReplica {
		return hooks.Isolation{}
	}
	return hooks.Isolation{
		FailOverAfter:   i.sentinels.downAfter,
		WithoutMonitors: time.Since(i.sentinels.heardAt),
		WithoutReplica:  time.Since(i.replicaSeenAt),
	}
}
