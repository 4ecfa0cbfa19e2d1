package store

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"io"
	"math"
	"time"
)

const (
	// pauseTime is how long no lease begins after a watch began, so that a holder
	// can put back a record that somebody has deleted.
	pauseTime = 300 * time.Millisecond

	// turnTime is how long a node waits for each other node that may write first.
	turnTime = 5 * time.Millisecond

	// longestTurn limits the wait for all other nodes together: most may not want the id.
	longestTurn = 50 * time.Millisecond

	// stopMargin is how much earlier than needed a holder is told to stop: goroutines
	// are late on a busy machine.
	stopMargin = 100 * time.Millisecond
)

// node is one node of the lease protocol: a state machine without goroutines, clock or
// I/O. The caller tells it what has happened (told, acquire, cancel, returned, died,
// close), then calls step, and does what step returns. The rules, and why they are
// safe, are in docs/servers.md.
//
// Its times are those of a clock that nobody sets and that goes on while the machine
// sleeps.
type node struct {
	name          string        // Cluster.Node
	key           string        // what the keys of its sessions begin with
	process       string        // DeathProver.Process
	ttl           time.Duration // of its sessions
	renewInterval time.Duration // Options.RenewInterval
	longestTTL    time.Duration // of all nodes: an unknown node may have a lease for so long
	tokenFloor    uint64        // TokenFloor
	clockZero     time.Time     // the time of day when the clock showed 0

	self         *session                 // nil before the first acquire
	sessionCount int                      // number of sessions so far
	since        time.Time                // when the session self began
	beats        uint64                   // number of renewals sent in self
	sent         map[uint64]time.Duration // send times of the renewals that the watch has not told of, by beat
	renewed      time.Duration            // send time of the newest renewal that the watch has told of
	closing      bool

	knows        bool          // the watch has told of all records
	heard        time.Duration // when the watch last told something, or was begun anew
	watchedSince time.Duration // when the watch began
	watchTimeout time.Duration // how long the watch may be silent: longer each time, for a busy server
	pausedUntil  time.Duration // before that, no lease begins and no silent session is given up

	sessions map[string]*session
	ids      map[string]*idState

	now time.Duration
	do  actions
}

// actions is what a node wants to be done.
type actions struct {
	swap    []record      // write each, if the stored one has its revision
	watch   bool          // begin a new watch in place of the old one
	granted []*idState    // id.claim has a lease
	renewed []*idState    // token or end of the lease have changed
	lost    []*idState    // the holder must stop
	moved   []*idState    // the holder is asked to let the heir have the lease
	closed  bool          // this node has closed
	next    time.Duration // call step then, if nothing happens before
}

// stored is what a node knows of a record.
type stored struct {
	key, revision string
	hash          uint64        // of the key
	changedAt     time.Duration // when the watch told of the last change
	retryAt       time.Duration // when this node may repeat a write that the watch has not reported; 0 if there is none
}

func newNode(name, key string, ttl, now time.Duration, timeOfDay time.Time) *node {
	return &node{name: name, key: key, ttl: ttl, renewInterval: defaultRenewInterval(ttl), longestTTL: ttl, clockZero: timeOfDay.Add(-now), now: now, heard: now, watchTimeout: firstTimeout(ttl),
		sessions: map[string]*session{}, ids: map[string]*idState{}}
}

// told applies what the watch tells.
func (n *node) told(now time.Duration, all, forgot bool, records []record) {
	n.now, n.heard, n.watchTimeout = now, now, firstTimeout(n.ttl)
	if all {
		records = n.withMissing(records)
		n.knows, n.watchedSince = true, now
		n.pausedUntil = max(n.pausedUntil, now+pauseTime)
		n.retryRenewalWithin(0) // the server is back
	}
	for _, r := range records {
		n.longestTTL = max(n.longestTTL, min(time.Duration(r.session.TTL)*time.Millisecond, maxTTL))
		forgot = forgot || all && n.isOutdated(r)
	}
	if forgot {
		n.pausedUntil = now + n.longestTTL
	}
	for _, r := range records {
		if !r.isSession() {
			n.idChanged(n.idState(r.key), r)
			continue
		}
		n.sessionChanged(n.session(r.key), r)
	}
}

// isOutdated reports whether a record is older than the one that this node knows: the server
// has forgotten writes, as after a restore from a backup.
func (n *node) isOutdated(r record) bool {
	if r.revision == "" { // perhaps deleted, and not forgotten
		return false
	}
	if s := n.sessions[r.key]; s != nil {
		return r.session.Beat < s.Beat
	}
	id := n.ids[r.key]
	return id != nil && r.id.Token < id.Token
}

// withMissing adds the records that this node knows and that are not stored any more.
func (n *node) withMissing(records []record) []record {
	present := make(map[string]bool, len(records))
	for _, r := range records {
		present[r.key] = true
	}
	for key := range n.sessions {
		if !present[key] {
			records = append(records, record{key: key})
		}
	}
	for key := range n.ids {
		if !present[key] {
			records = append(records, record{key: key})
		}
	}
	return records
}

// close has the node release all its leases and end its session. It acquires nothing
// any more. The caller has stopped all children.
func (n *node) close() {
	n.closing = true
	for _, id := range n.ids {
		id.waiting, id.lease = nil, noLease
	}
}

// step decides what to do now. It looks at everything anew, so it does not matter
// what has happened since the last time.
func (n *node) step(now time.Duration) actions {
	n.now, n.do = now, actions{next: math.MaxInt64}
	silentSince := n.heard
	if n.self != nil && n.self.revision != "" { // the news of others do not show that the renewals of this node arrive
		silentSince = min(silentSince, max(n.self.changedAt, n.watchedSince)+n.ttl/12) // a renewal may be late
	}
	if n.due(silentSince + n.watchTimeout) {
		n.do.watch, n.heard, n.watchedSince, n.watchTimeout = true, now, now, min(2*n.watchTimeout, n.ttl)
		n.wakeAt(now + n.watchTimeout)
	}
	switch {
	case !n.knows:
		n.do.closed = n.closing
		return n.do
	case n.self == nil: // Acquire was never called here: this node writes nothing
		n.do.closed = n.closing
	case n.closing:
		n.end()
	default:
		n.renew()
	}
	for _, s := range n.sessions {
		s.named = false
	}
	for _, id := range n.ids {
		n.decide(id)
	}
	for _, s := range n.sessions {
		n.reap(s)
	}
	return n.do
}

// byUrgency sorts what is written: renewals come first, and the end of a session after
// the releases of its leases.
func byUrgency(a, b record) int {
	return cmp.Or(cmp.Compare(urgency(a), urgency(b)), cmp.Compare(a.key, b.key))
}

func urgency(r record) int {
	switch {
	case !r.isSession():
		return 1
	case r.session.Beat > 0 && !r.session.Ended:
		return 0
	}
	return 2
}

// wakeAt has step called at a time, if not before.
func (n *node) wakeAt(at time.Duration) { n.do.next = min(n.do.next, at) }

// due reports whether a time has come, and otherwise has step called at that time.
func (n *node) due(at time.Duration) bool {
	if n.now < at {
		n.wakeAt(at)
	}
	return n.now >= at
}

// retryAfter returns how long the watch may take to tell of a write before the node repeats it.
func (n *node) retryAfter() time.Duration { return min(n.ttl/16, 2*time.Second) }

// inFlight reports whether this node has written a record a moment ago, and the watch
// may still tell of that.
func (n *node) inFlight(s *stored) bool { return s.retryAt != 0 && !n.due(s.retryAt) }

// swap replaces the stored record by r. It returns false, and does nothing, while a write
// is in flight, and before the time at.
func (n *node) swap(s *stored, at time.Duration, r record) bool {
	if n.inFlight(s) || !n.due(at) {
		return false
	}
	s.retryAt = n.now + n.retryAfter()
	n.wakeAt(s.retryAt)
	r.key, r.revision = s.key, s.revision
	n.do.swap = append(n.do.swap, r)
	return true
}

// turn returns when this node may write a record that has needed a write since the time from. To
// avoid conflicts the heir goes first, then the others, in an order that is drawn anew
// for each token.
func (n *node) turn(s *stored, heir *session, token uint64, from time.Duration) time.Duration {
	if heir == n.self {
		return from
	}
	draw := func(other *session) uint64 { return (s.hash ^ other.hash ^ token) * 0x9e3779b97f4a7c15 }
	own, wait := draw(n.self), time.Duration(0)
	for _, other := range n.sessions {
		if !other.Ended && (other == heir || draw(other) < own) {
			wait += turnTime
		}
	}
	return from + min(wait, longestTurn)
}

// timeOfDay returns what is stored as the time of a change.
func (n *node) timeOfDay() time.Time { return n.clockZero.Add(n.now).UTC().Truncate(time.Millisecond) }

func (n *node) sessionKey() string { return fmt.Sprint(sessionPrefix, n.key, "-", n.sessionCount) }

func (n *node) newStored(key string) stored {
	h := fnv.New64a()
	_, _ = io.WriteString(h, key)
	return stored{key: key, hash: h.Sum64(), changedAt: n.now}
}
