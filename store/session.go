package store

import (
	"context"
	"maps"
	"time"
)

// session is what a node knows of a session.
type session struct {
	stored
	sessionValue
	over     bool // its process is dead, or this node has replaced it: nobody waits for its TTL
	named    bool // an id names it as holder or heir
	unproved bool // the death of its process could not be proved, and it has not been renewed since
}

// session returns the session of a key. An unknown session is added, as it may be
// alive.
func (n *node) session(key string) *session {
	s := n.sessions[key]
	if s == nil {
		s = &session{stored: n.newStored(key)}
		n.sessions[key] = s
	}
	return s
}

func (n *node) sessionChanged(s *session, r record) {
	if r.revision == s.revision {
		return
	}
	s.revision, s.sessionValue, s.changedAt, s.retryAt, s.unproved = r.revision, r.session, n.now, 0, false
	if sent, ok := n.sent[r.session.Beat]; ok && s == n.self {
		n.renewed = max(n.renewed, sent)
		maps.DeleteFunc(n.sent, func(beat uint64, _ time.Duration) bool { return beat <= r.session.Beat })
	}
}

// begin begins a new session of this node. The method renew writes its record.
func (n *node) begin() {
	if n.self != nil {
		n.self.over = true // all its leases have run out: nobody has to wait for a TTL
	}
	n.sessionCount++
	n.self = n.session(n.sessionKey())
	n.since = n.timeOfDay()
	n.beats, n.sent, n.renewed = 0, map[uint64]time.Duration{}, n.now-maxRenewInterval(n.ttl)
}

// leasesEnd returns the end of all leases of this node: 2 % early, for two clocks that
// are each within 1 % of the true rate.
func (n *node) leasesEnd() time.Duration { return n.renewed + n.ttl*98/100 }

// renew writes the session of this node with its next beat. A session that has ended or
// run out is replaced by a new one.
func (n *node) renew() {
	if n.self.Ended || n.due(n.leasesEnd()) {
		n.begin()
	}
	if n.swap(&n.self.stored, n.renewed+n.renewInterval, record{session: n.ownSession()}) {
		n.beats++
		n.sent[n.beats] = n.now
	}
}

// retryRenewalWithin shortens the wait for a renewal that has probably not been stored.
func (n *node) retryRenewalWithin(d time.Duration) {
	if n.self != nil && n.self.retryAt != 0 {
		n.self.retryAt = min(n.self.retryAt, n.now+d)
	}
}

func (n *node) ownSession() sessionValue {
	return sessionValue{Node: n.name, Process: n.process, Since: n.since, TTL: n.ttl.Milliseconds(), Beat: n.beats + 1}
}

// end ends the session of this node when it closes: otherwise the node would stay the
// heir of ids for a TTL.
func (n *node) end() {
	if n.self.Ended || n.self.revision == "" {
		n.do.closed = true
		return
	}
	ended := n.ownSession()
	ended.Ended = true
	n.swap(&n.self.stored, 0, record{session: ended})
}

// reap ends a session that is silent or over, deletes an ended session that no id names,
// and writes a missing session that an id names. It leaves the present session of this node
// alone.
func (n *node) reap(s *session) {
	since := max(n.pausedUntil, s.changedAt+n.timeout(s))
	if s.over && !s.Ended {
		since = s.changedAt
	}
	switch {
	case s == n.self, n.inFlight(&s.stored):
	case s.revision == "" && !s.named:
		delete(n.sessions, s.key)
	case n.self == nil:
	case s.revision == "": // write a missing record first: somebody may have deleted it
		n.swap(&s.stored, n.turn(&s.stored, nil, 0, s.changedAt), record{session: sessionValue{Beat: 1, TTL: n.longestTTL.Milliseconds()}})
	case s.Ended && s.named, !n.due(since):
	case s.Ended:
		n.swap(&s.stored, n.turn(&s.stored, nil, 0, since), record{})
	default:
		ended := s.sessionValue
		ended.Ended = true
		n.swap(&s.stored, n.turn(&s.stored, nil, 0, since), record{session: ended})
	}
}

// timeout returns how long a session may go without a renewal: its own TTL, or the
// longest TTL if its own cannot be read.
func (n *node) timeout(s *session) time.Duration {
	if ttl := time.Duration(s.TTL) * time.Millisecond; ttl >= minTTL {
		return min(ttl, n.longestTTL)
	}
	return n.longestTTL
}

// hasGivenUp reports whether a record shows that this node has ended the session of another
// one, which has not begun a new session since.
func (n *node) hasGivenUp(r record) bool {
	s := n.sessions[r.key]
	if s == nil || s.Ended || s.retryAt == 0 || !r.session.Ended || s.Node == n.name {
		return false
	}
	for _, other := range n.sessions {
		if other != s && other.Node == s.Node && !other.Ended {
			return false
		}
	}
	return true
}

// awaited notes in all sessions of a process whether its death is proved.
func (n *node) awaited(process string, proved bool) {
	for _, s := range n.sessions {
		if s.Process == process {
			s.over, s.unproved = s.over || proved, !proved
		}
	}
}

// neighbour returns the process whose death this node waits for, or "" if there is
// none: each node waits for the death of the next one, in the order of their sessions.
func (n *node) neighbour() string {
	if n.self == nil || n.process == "" {
		return ""
	}
	next, first := "", "" // in a ring: sessions before that of this node come last
	for _, s := range n.sessions {
		place := s.key
		if s.key < n.self.key {
			place = "~" + s.key
		}
		if !s.Ended && !s.over && !s.unproved && s.Process != "" && s.Process != n.process && (next == "" || place < first) {
			next, first = s.Process, place
		}
	}
	return next
}

// EndNode marks the sessions of a node as ended, so that others get its leases at once.
// It is for a program that outlives the node, such as the guard of highlander run, and
// that knows that nothing of the node runs any more.
func EndNode(ctx context.Context, s Store, node string) error {
	for {
		told, left := false, []Record{}
		watching, cancel := context.WithCancel(ctx)
		err := s.Watch(watching, func(changes Changes) {
			for _, stored := range changes.Records {
				r := decode(stored)
				if changes.All && r.isSession() && r.session.Node == node && !r.session.Ended {
					r.session.Ended = true
					left = append(left, r.encode())
				}
			}
			told = true
			cancel()
		})
		cancel()
		switch {
		case told && len(left) == 0:
			return nil
		case !told && err != nil:
			return err
		}
		if err := s.Swap(ctx, left...); err != nil {
			return err
		}
	}
}
