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
	for _, s := range n.sessions {
		if s.Process == process {
			if proved && !s.over {
				s.over, s.death = true, Death{At: n.timeOfDay()}
			}
			s.unproved = !proved
		}
	}
}

// Peers returns the names of the other nodes that have a live session, or that a roll call awaits.
func (n *Node) Peers() map[string]bool {
	peers := map[string]bool{}
	for _, s := range n.sessions {
		if !s.Ended {
			peers[s.Node], peers[s.RollCall.Awaits] = true, true
		}
	}
	delete(peers, "")
	delete(peers, n.config.Name)
	return peers
}

// HasEnded reports whether the server shows an ended session of a node.
func (n *Node) HasEnded(node string) bool {
	for _, s := range n.sessions {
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

// HandleNodeDeath reports that the host of this node has proved the death of a peer. To avoid
// conflicts, this node lets so many other witnesses end its sessions first, unless it is an heir.
func (n *Node) HandleNodeDeath(node string, ahead int, death Death) {
	peers := n.Peers()
	maps.DeleteFunc(n.deaths, func(node string, _ Death) bool { return !peers[node] })
	n.deaths[node] = death

	for _, s := range n.sessions {
		if s.liveNode() != node {
			continue
		}
		s.over, s.death = true, death
		s.endAt = n.now
		if !n.isHeirOf(s) {
			s.endAt = n.now.Add(min(time.Duration(ahead)*turnTime, maxTurnWait))
		}
	}
}

func (n *Node) isHeirOf(holder *session) bool {
	for id := range holder.namedBy {
		if id.holder == holder && id.heir == n.own.current {
			return true
		}
	}
	return false
}

// Neighbour returns the process whose death this node waits for, or "" if there is none. Each
// node of the ring watches the next one whose death it can still prove.
func (n *Node) Neighbour() string {
	if n.own.current == nil || n.watch.process == "" {
		return ""
	}

	ring := n.ring()
	own := slices.Index(ring, n.own.current)
	if own < 0 {
		return ""
	}
	for _, s := range slices.Concat(ring[own+1:], ring[:own]) {
		if s.Process != n.watch.process && !s.over && !s.unproved {
			return s.Process
		}
	}
	return ""
}

// ring returns the sessions whose nodes watch each other, in the order of their keys. Watching
// costs a connection, and the death of a node that is neither holder nor heir blocks nothing,
// so most of those stay out.
//
// The ring follows from the records alone. If it depended on what a node has found out, one node
// could leave the holder to another that does not count itself in.
func (n *Node) ring() []*session {
	var named, others []*session
	for _, s := range n.sessions {
		switch {
		case s != n.own.current && (s.Ended || s.Process == ""):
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
