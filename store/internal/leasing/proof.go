package leasing

import (
	"maps"
	"slices"
	"strings"
	"time"

	"highlander/internal/base/release"
)

// Death is what a host knows of the end of a node.
type Death struct {
	At     time.Time // for the history; the proof may be found, and stored, long after that
	Closed bool      // the node had stopped in good order, but could not end its session
}

// provedDeaths has the peers whose death this node's host has proved, by name. It is kept apart from
// the sessions, because a roll call may await a node whose session the server has lost.
type provedDeaths map[string]Death

// add adds a death, and drops the nodes that are no longer peers.
func (d provedDeaths) add(node string, death Death, peers map[string]int) {
	maps.DeleteFunc(d, func(node string, _ Death) bool { return peers[node] == 0 })
	d[node] = death
}

// proxyAnswer is the record with which a witness answers a roll call for a dead node.
type proxyAnswer struct {
	session *session
	ended   sessionValue
}

// answers returns an answer for each dead node that a roll call awaits, and whose session the server
// has lost. The rule Expire ends the sessions that are still stored.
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

// minRing is the number of nodes that watch each other even if they hold nothing, so that
// somebody is left to notice when a holder and its heir die together.
const minRing = 4

// ring is the sessions whose nodes wait for each other's deaths, in no order. Each waits for the session
// with the next higher key, and the highest for the lowest.
type ring []*session

// ringOf returns the ring. Waiting costs a connection, and the death of a node that is neither holder
// nor heir blocks nothing, so most such nodes stay out.
//
// The ring follows from the records alone. If it depended on what a node has found out, one node
// could leave the holder to another that does not count itself in.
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

// after returns the next process after self whose death can still be proved, or "" if there is none.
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
