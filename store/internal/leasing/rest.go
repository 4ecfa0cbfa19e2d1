package leasing

import "time"

const (
	// DefaultCrowdSize is the number of nodes above which a cluster is a crowd, in which nodes that are
	// neither holder nor heir renew rarely (rule Rest).
	DefaultCrowdSize = 30

	// maxSweepWrites limits how many resting or ended sessions a node in a crowd expires or deletes at a time
	// (see sessionTable.takeSweep). Kubernetes takes seconds to process all the sessions that a deploy leaves
	// behind, and a holder's renewals would queue behind those writes.
	maxSweepWrites = 16

	// writesPerLogin is the approximate cost to PostgreSQL of a new connection and its first read, measured
	// in writes.
	writesPerLogin = 4
)

// crowdValue is the part of a session that announces a rest. Its presence also shows that the node implements
// rule Rest, which was added after release 0.6. No node rests until all sessions contain a crowdValue, so
// nodes write it even in a small cluster. When many nodes then start together, they can rest from their
// second renewal on.
type crowdValue struct {
	TTL  int64 `json:"ttl_ms"`            // the true TTL, which overrides sessionValue.TTL: see announceRest
	Rest int64 `json:"rest_ms,omitempty"` // the longest time to the next renewal, unless an id names the session
}

// announceRest stores the length of a rest, which may be zero, in a renewal.
//
// It moves the true TTL to Crowd.TTL, and adds twice the length of the rest to sessionValue.TTL. This keeps
// "highlander status" of releases up to 0.6 from reporting a resting node as silent. That command reads only
// sessionValue.TTL, and expects a renewal within half of that time. An old node prevents all rests through
// its session, but the command has no session.
func (v *sessionValue) announceRest(rest time.Duration) {
	v.Crowd = crowdValue{TTL: v.TTL, Rest: rest.Milliseconds()}
	v.TTL = min(v.TTL+2*v.Crowd.Rest, MaxTTL.Milliseconds())
}

// restOf returns the length of the rest that a session announces, or zero.
func restOf(s *session) time.Duration {
	return time.Duration(min(max(s.Crowd.Rest, 0), MaxTTL.Milliseconds())) * time.Millisecond
}

// announcesRest reports whether the stored record of a session announces a rest.
func (s *session) announcesRest() bool { return s.Crowd.Rest > 0 }

// silentFrom returns the instant from which a session's TTL is counted, given the time of its last renewal.
// That is the end of the session's rest, or the moment at which the session became a holder or heir if that
// is earlier. The result is never before renewedAt, so a rest never makes a session expire sooner.
func (s *session) silentFrom(renewedAt Instant) Instant {
	restEnd := renewedAt.Add(restOf(s))
	if s.isNamed() {
		return min(restEnd, max(renewedAt, s.namedAt))
	}
	return restEnd
}

// wakesAt returns when a resting session is next renewed, which is at most one rest after renewedAt. Each
// session renews at its own offset within the rest period. Otherwise nodes that started together would renew
// together, and all watches would time out in the silence between those bursts.
func (s *session) wakesAt(renewedAt Instant) Instant {
	rest := restOf(s)
	return renewedAt.Add(rest - time.Duration((uint64(renewedAt)+mix(s.hash)>>1)%uint64(rest)))
}

// crowd computes the intervals and delays of resting nodes from the size of the cluster (rule Rest). The zero
// value means that nodes do not rest, because the cluster is small or contains a node of an older release.
// crowd.turn and crowd.rest then return zero.
type crowd struct {
	nodes int
	limit int           // Config.CrowdSize; always less than crowd.nodes
	ttl   time.Duration // this node's TTL
}

func (c crowd) exists() bool { return c.nodes > 0 }

// rest returns the time between two renewals of a resting node. With the default limit, all resting nodes
// together renew at most as often as twelve ordinary standbys would. The rest grows in powers of two so that
// it rarely changes, because on Kubernetes every distinct session value creates a time series in
// kube-state-metrics.
func (c crowd) rest() time.Duration {
	rest := MaxRenewInterval(c.ttl)
	for nodes := max(1, c.limit*2/5); nodes < c.nodes; nodes *= 2 {
		rest *= 2
	}
	return min(rest, MaxTTL)
}

// window returns the period over which resting nodes spread their writes when one event prompts all of them
// to write.
//
// The period is capped at TTL/8. A node whose watch timed out after TTL/3 then still renews within TTL/2. A
// longer gap between renewals would count as an outage: see recovery.steadySince.
func (c crowd) window() time.Duration { return min(time.Duration(c.nodes)*turnTime, c.ttl/8) }

// turn returns the extra time that a resting node waits before a write that other nodes could make too (rule
// Take turns). The argument draw is a hash that selects a point in crowd.window.
//
// The ordinary turns (see sessionTable.turn) are capped at maxTurnWait, so without this extra time most of a
// crowd would write at the same moment. Nodes that are not resting wait only for their ordinary turn. They
// therefore go first, which also keeps the ids on few nodes.
func (c crowd) turn(draw uint64) time.Duration {
	if !c.exists() {
		return 0
	}
	return maxTurnWait + time.Duration(mix(draw)%uint64(c.window()))
}

// loginWindow returns the period over which resting nodes spread their reconnections after an error.
func (c crowd) loginWindow() time.Duration { return writesPerLogin * c.window() }

// answerTime returns how long all nodes keep answering after a roll call has begun, even if no session
// announces a roll call any more. Resting nodes run roll calls without announcing them. The last resting node
// to reconnect still needs to see two renewals from every node (see rollCall.noteRenewal).
func (c crowd) answerTime() time.Duration {
	if !c.exists() || c.answerInterval() == 0 {
		return 0
	}
	return MaxWatchRetry(c.ttl) + c.loginWindow() + 3*c.answerInterval()
}

// answerInterval returns the renewal interval of a resting node during a roll call. Every node answers, and
// the server sends every answer to every node. So the interval grows with the square of the cluster size,
// which keeps the server's load the same as in a cluster of Config.CrowdSize nodes.
//
// The result is zero if two renewals would take longer than a TTL. Resting nodes then do not renew any faster
// than usual, and the roll call times out.
func (c crowd) answerInterval() time.Duration {
	interval := firstAnswerInterval * time.Duration(c.nodes*c.nodes) / time.Duration(c.limit*c.limit)
	if 2*interval > c.ttl {
		return 0
	}
	return interval
}
