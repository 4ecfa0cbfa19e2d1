package leasing

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// minRing is the number of nodes that watch each other even if they hold nothing, so that
// somebody is left to notice when a holder and its heir die together.
const minRing = 4

// HandleDeathProof reports the result of waiting for the death of a process.
func (n *Node) HandleDeathProof(process string, proved bool) {
	n.sessions.noteProof(process, proved, n.timeOfDay())
}

func (t *sessionTable) noteProof(process string, proved bool, at time.Time) {
	for _, s := range t.byKey {
		if s.Process == process {
			s.noteProof(proved, at)
		}
	}
}

// Peers returns the names of the other nodes that have a live session, or that a roll call awaits.
func (n *Node) Peers() map[string]bool { return n.sessions.peers() }

func (t *sessionTable) peers() map[string]bool {
	peers := map[string]bool{}
	for _, s := range t.byKey {
		if !s.Ended {
			peers[s.Node], peers[s.RollCall.Awaits] = true, true
		}
	}
	delete(peers, "")
	delete(peers, t.ownNode)
	return peers
}

// HasEnded reports whether the server shows an ended session of a node.
func (n *Node) HasEnded(node string) bool { return n.sessions.hasEnded(node) }

func (t *sessionTable) hasEnded(node string) bool {
	for _, s := range t.byKey {
		if s.Ended && s.Node == node {
			return true
		}
	}
	return false
}

// liveNode returns the node of a session that is stored and has not ended, and otherwise "".
func (s *session) liveNode() string {
	if s.Ended {
		return ""
	}
	return s.Node
}

// Death is what a host knows of the end of a node.
type Death struct {
	At     time.Time // for the history; the proof may be found, and stored, long after that
	Closed bool      // the node had stopped in good order, but could not end its session
}

// provedDeaths has the peers whose death this node's host has proved, by name. It is kept apart from
// the sessions, because a roll call may await a node whose session the server has lost.
type provedDeaths map[string]Death

// add adds a death, and drops the nodes that are no longer peers.
func (d provedDeaths) add(node string, death Death, peers map[string]bool) {
	maps.DeleteFunc(d, func(node string, _ Death) bool { return !peers[node] })
	d[node] = death
}

// HandleNodeDeath reports that the host of this node has proved the death of a peer. To avoid
// conflicts, this node lets so many other witnesses end its sessions first, unless it is an heir.
func (n *Node) HandleNodeDeath(node string, ahead int, death Death) {
	n.deaths.add(node, death, n.sessions.peers())
	n.sessions.noteDeath(node, death, ahead, n.own.current, n.now)
}

// noteDeath schedules the end of a dead node's sessions: see Node.HandleNodeDeath.
func (t *sessionTable) noteDeath(node string, death Death, ahead int, self *session, now Instant) {
	for _, s := range t.byKey {
		switch {
		case s.liveNode() != node:
		case s.hasHeir(self):
			s.noteDeath(death, now)
		default:
			s.noteDeath(death, now.Add(min(time.Duration(ahead)*turnTime, maxTurnWait)))
		}
	}
}

// hasHeir reports whether heir is next for any id that s holds.
func (s *session) hasHeir(heir *session) bool {
	for id := range s.namedBy {
		if id.holder == s && id.heir == heir {
			return true
		}
	}
	return false
}

// Neighbour returns the process whose death this node waits for, or "" if there is none.
func (n *Node) Neighbour() string {
	if n.own.current == nil || n.watch.process == "" {
		return ""
	}
	return ringOf(&n.sessions, n.own.current).after(n.own.current, n.watch.process)
}

// ring is the sessions whose nodes wait for each other's deaths, in the order of their keys.
type ring []*session

// after returns the next process after self whose death can still be proved, or "" if there is none.
func (r ring) after(self *session, ownProcess string) string {
	own := slices.Index(r, self)
	if own < 0 {
		return ""
	}
	for _, s := range slices.Concat(r[own+1:], r[:own]) {
		if s.Process != ownProcess && !s.over && !s.unproved {
			return s.Process
		}
	}
	return ""
}

// ringOf returns the ring. Waiting costs a connection, and the death of a node that is neither holder
// nor heir blocks nothing, so most such nodes stay out.
//
// The ring follows from the records alone. If it depended on what a node has found out, one node
// could leave the holder to another that does not count itself in.
func ringOf(sessions *sessionTable, self *session) ring {
	var named, others []*session
	for _, s := range sessions.byKey {
		switch {
		case s != self && (s.Ended || s.Process == ""):
		case len(s.namedBy) > 0:
			named = append(named, s)
		default:
			others = append(others, s)
		}
	}

	byKey := func(a, b *session) int { return cmp.Compare(a.key, b.key) }
	if missing := minRing - len(named); missing > 0 {
		slices.SortFunc(others, byKey)
		named = append(named, others[:min(missing, len(others))]...)
	}
	slices.SortFunc(named, byKey)
	return named
}
