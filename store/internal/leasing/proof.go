package leasing

import (
	"maps"
	"slices"
	"strings"
	"time"

	"highlander/internal/base/release"
)

// Death describes the end of another node's process, as observed on the same host. See
// docs/design/proof-of-death.md.
type Death struct {
	// At is when the process ended. The histories of the node's ids show this time as the end of its leases,
	// even if its session is marked as ended much later.
	At time.Time

	Closed bool // the node shut down cleanly, but could not mark its session as ended
}

// provedDeaths holds the deaths that were proved on this host, by node name. A proof lets roll calls stop
// waiting for the dead node. Recording it in the sessionTable is not enough, because the server may have lost
// the dead node's session.
type provedDeaths map[string]Death

// add records the death of a node. The argument peers contains the nodes that have a live session or still
// have to answer a roll call. add forgets the earlier deaths of nodes that are not in peers, because those
// proofs are no longer needed.
func (d provedDeaths) add(node string, death Death, peers map[string]int) {
	maps.DeleteFunc(d, func(node string, _ Death) bool { return peers[node] == 0 })
	d[node] = death
}

// proxyAnswer is a write that answers a roll call on behalf of a dead node, by storing the dead node's
// session as ended.
type proxyAnswer struct {
	session *session
	ended   sessionValue
}

// answers returns a proxyAnswer for each dead node that a roll call is waiting for. It skips nodes whose
// session is still stored, because rule Expire ends such a session, and a roll call does not wait for an
// ended session.
func (d provedDeaths) answers(sessions *sessionTable, clock clock) (answers []proxyAnswer) {
	if len(d) == 0 || sessions.census.rollCalls == 0 {
		return nil
	}
	for _, caller := range sessions.byKey {
		call := caller.RollCall
		death, isDead := d[call.Awaits]
		if !isDead || caller.Ended || !strings.HasPrefix(call.Session, SessionPrefix) {
			continue
		}
		s := sessions.get(call.Session, clock.now)
		if s.Node != "" || s.Ended || s.unreadable != nil {
			continue
		}

		ended := sessionValue{Node: call.Awaits, TTL: sessions.longestTTL().Milliseconds(), Ended: true, Closed: death.Closed, Format: release.Format}
		ended.noteDeathAt(clock.timeOfDay())
		answers = append(answers, proxyAnswer{s, ended})
	}
	return answers
}

// minRing is the minimum size of the ring. Nodes that are neither holder nor heir join the ring to reach this
// size, so that some node is left to notice when a holder and its heir die together.
const minRing = 4

// ring is the set of sessions whose nodes monitor each other through store.DeathProver. Each node waits for
// the death of the session with the next higher key, and the node with the highest key monitors the session
// with the lowest key. The slice is not sorted.
type ring []*session

// ringOf returns the ring. It contains all holders and heirs, plus enough other nodes to reach minRing. The
// remaining nodes stay out, because monitoring costs a connection and their deaths do not block any id. A
// session without a Process cannot be monitored, and stays out too.
//
// Membership depends only on the stored records, so that all nodes compute the same ring. Otherwise node A
// could expect node B to monitor the holder, while B does not consider itself a member. Nobody would then
// monitor the holder.
func ringOf(sessions *sessionTable, self *session) ring {
	mayJoin := func(s *session) bool { return s == self || (!s.Ended && s.Process != "") }
	members := make(ring, 0, minRing)
	for _, s := range sessions.urgent {
		if s.isNamed() && mayJoin(s) {
			members = append(members, s)
		}
	}
	for _, s := range sessions.sorted {
		if len(members) >= minRing {
			break
		}
		if !s.isNamed() && mayJoin(s) {
			members = append(members, s)
		}
	}
	return members
}

// after returns the process that this node should monitor, which is the next process after self in the ring.
// It skips processes that are already known to be dead. It also skips a process for which
// store.DeathProver.AwaitDeath has returned an error, until that process's session changes. The result is ""
// if no process is left, or if self is not in the ring.
func (r ring) after(self *session, ownProcess string) string {
	if !slices.Contains(r, self) {
		return ""
	}
	isNearer := func(a, b *session) bool {
		if aFollows, bFollows := a.key > self.key, b.key > self.key; aFollows != bFollows {
			return aFollows
		}
		return a.key < b.key
	}

	var next *session
	for _, s := range r {
		isProvable := s != self && s.Process != ownProcess && !s.defunct && !s.proofFailed
		if isProvable && (next == nil || isNearer(s, next)) {
			next = s
		}
	}
	if next == nil {
		return ""
	}
	return next.Process
}
