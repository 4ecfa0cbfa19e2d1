package leasing

import "time"

const (
	// DefaultCrowdSize is the number of nodes above which they rest.
	DefaultCrowdSize = 30

	// maxSweepWrites limits a sweep. Kubernetes takes seconds for the sessions that a deploy leaves, and
	// a holder's renewals would queue behind a few such batches.
	maxSweepWrites = 16

	// writesPerLogin is roughly what a new connection and its first read cost PostgreSQL.
	writesPerLogin = 4
)

// crowdValue shows that a node knows the rule Rest, which releases up to 0.6 do not. A small cluster
// states it too: nodes that start together must be able to rest from their second write on.
type crowdValue struct {
	TTL  int64 `json:"ttl_ms"`            // replaces sessionValue.TTL: see announceRest
	Rest int64 `json:"rest_ms,omitempty"` // until the next renewal at most, unless an id names the session
}

// announceRest adds a rest, which may be zero, to a renewal.
//
// The status of an older release has no session, so nodes rest beside it. It reads only the outer TTL,
// and takes a session for silent after half of that. So the outer TTL covers the rest twice.
func (v *sessionValue) announceRest(rest time.Duration) {
	v.Crowd = crowdValue{TTL: v.TTL, Rest: rest.Milliseconds()}
	v.TTL = min(v.TTL+2*v.Crowd.Rest, MaxTTL.Milliseconds())
}

// restOf returns the rest that a session states, or zero.
func restOf(s *session) time.Duration {
	return time.Duration(min(max(s.Crowd.Rest, 0), MaxTTL.Milliseconds())) * time.Millisecond
}

// announcesRest reports whether the last stored renewal of a session has announced a rest.
func (s *session) announcesRest() bool { return s.Crowd.Rest > 0 }

// silentFrom returns from when the silence of a session counts, given its last renewal: from the end of
// its rest, or from when an id has named it. It is never before renewedAt, so the rule Expire only
// comes later for a rest.
func (s *session) silentFrom(renewedAt Instant) Instant {
	restEnd := renewedAt.Add(restOf(s))
	if s.isNamed() {
		return min(restEnd, max(renewedAt, s.namedAt))
	}
	return restEnd
}

// wakesAt returns when a node ends the rest of its session. Each session has its own phase, so that
// nodes which have started together do not renew together and then leave every watch silent.
func (s *session) wakesAt(renewedAt Instant) Instant {
	rest := restOf(s)
	return renewedAt.Add(rest - time.Duration((uint64(renewedAt)+mix(s.hash)>>1)%uint64(rest)))
}

// crowd is the size of the cluster, as far as the rule Rest depends on it. The zero value means that
// there is no crowd, or that a node of an older release is in it. Its rest and turn are zero.
type crowd struct {
	nodes int
	limit int           // Config.CrowdSize; nodes is above it
	ttl   time.Duration // of this node
}

func (c crowd) exists() bool { return c.nodes > 0 }

// rest returns the time between two renewals of a resting node. With the default limit, all resting nodes
// together renew at most as often as twelve standbys. It grows in powers of two, because on Kubernetes
// each stated value becomes a time series.
func (c crowd) rest() time.Duration {
	rest := MaxRenewInterval(c.ttl)
	for nodes := max(1, c.limit*2/5); nodes < c.nodes; nodes *= 2 {
		rest *= 2
	}
	return min(rest, MaxTTL)
}

// window returns the time over which resting nodes spread the writes that one event asks of them all.
// It is short enough for a renewal to follow a watch that has timed out before the silence counts as
// an outage: see recovery.steadySince.
func (c crowd) window() time.Duration { return min(time.Duration(c.nodes)*turnTime, c.ttl/8) }

// turn returns how long a resting node waits before a write that others may make first, given a hash.
// The usual turns end at maxTurnWait, so most of a crowd would write at that moment. The nodes that are
// awake keep those turns and go first, which also keeps the ids on few nodes.
func (c crowd) turn(draw uint64) time.Duration {
	if !c.exists() {
		return 0
	}
	return maxTurnWait + time.Duration(mix(draw)%uint64(c.window()))
}

// loginWindow returns the time over which resting nodes spread their logins after an error.
func (c crowd) loginWindow() time.Duration { return writesPerLogin * c.window() }

// answerTime returns for how long all nodes answer after a roll call has begun, even if no node shows a call
// any more. Resting nodes show none, and the last of them to reconnect needs two answers from each node too.
func (c crowd) answerTime() time.Duration {
	if !c.exists() || c.answerInterval() == 0 {
		return 0
	}
	return MaxWatchRetry(c.ttl) + c.loginWindow() + 3*c.answerInterval()
}

// answerInterval returns the time between two answers of a resting node to a roll call. Each answer is
// sent to every node. So the interval grows with the square of the crowd, which keeps the server's load
// at that of the largest cluster without rests. It is zero if two answers would take longer than a TTL,
// after which the call ends without them.
func (c crowd) answerInterval() time.Duration {
	interval := firstAnswerInterval * time.Duration(c.nodes*c.nodes) / time.Duration(c.limit*c.limit)
	if 2*interval > c.ttl {
		return 0
	}
	return interval
}
