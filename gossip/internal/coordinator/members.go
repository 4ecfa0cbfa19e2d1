package coordinator

import (
	"cmp"
	"slices"
	"time"

	"highlander/internal/base/nodename"
	"highlander/internal/placement"
)

type presence int

const (
	rumored presence = iota // only other nodes have named it
	met                     // it has sent something to this node
	listed                  // memberlist reports it alive
	failed                  // memberlist reports it dead
	gone                    // its process has ended, or does not answer
)

// death is the end of a node that did not leave in good order.
type death struct {
	host string
	at   time.Duration
}

// noteArrival handles a peer that is new, or back after it was gone.
func (n *Node) noteArrival(p *peer) {
	p.arrivedAt = n.clock.now
	p.left = false
	n.nodesChangedAt = n.clock.now

	var deaths []time.Duration
	for _, d := range n.deaths {
		if d.host == nodename.Host(p.Name) && n.clock.now-d.at < placement.FlapMemory {
			deaths = append(deaths, d.at)
		}
	}
	p.flaps = placement.CountDeaths(deaths, 0)
}

// noteDeparture handles a peer that is gone.
func (n *Node) noteDeparture(p *peer) {
	n.deaths = slices.DeleteFunc(n.deaths, func(d death) bool { return n.clock.now-d.at >= placement.FlapMemory })
	if !p.left {
		n.deaths = append(n.deaths, death{nodename.Host(p.Name), n.clock.now})
	}
	n.nodesChangedAt = n.clock.now
}

// peerFor returns the peer for q, and adds it if it is new. A peer that is gone stays gone:
// messages that name it may be old.
func (n *Node) peerFor(q Peer) *peer {
	if p := n.find(q.Name); p != nil {
		p.Release, p.Patience = cmp.Or(p.Release, q.Release), cmp.Or(p.Patience, q.Patience)
		p.Quorum = cmp.Or(p.Quorum, q.Quorum)
		p.Folder, p.FolderPath = cmp.Or(p.Folder, q.Folder), cmp.Or(p.FolderPath, q.FolderPath)
		return p
	}
	p := &peer{Peer: q, since: n.clock.now, heard: n.clock.now, dueSince: n.clock.now, slowAt: longAgo, acceptedAt: longAgo, claims: map[uint64]*claim{}}
	p.answeredAt, p.pingedAt = longAgo, longAgo
	i, _ := slices.BinarySearchFunc(n.peers, p, func(a, b *peer) int { return byAge(a.Peer, b.Peer) })
	n.peers = slices.Insert(n.peers, i, p)
	n.noteArrival(p)
	return p
}

func (n *Node) setPresence(p *peer, to presence) {
	if p.presence == gone && to != gone {
		n.noteArrival(p)
	}
	if p.presence != to {
		p.presence, p.since, p.heard, p.ended = to, n.clock.now, n.clock.now, false
	}
	if to == met || to == listed {
		n.notePresent(p)
	}
}

func (n *Node) find(name string) *peer {
	if i := slices.IndexFunc(n.peers, func(p *peer) bool { return p.Name == name }); i >= 0 {
		return n.peers[i]
	}
	return nil
}
