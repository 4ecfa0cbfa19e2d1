package coordinator

import "slices"

// groups tracks on which side of a netsplit each node has been, so that the holder from the larger
// side keeps its lease when the sides meet.
//
// A group has the name of its coordinator. A node joins a group when that coordinator has decided
// on its claims, or when it grants a lease itself. A node that is new or has stalled is in no group,
// and its peer.group is empty.
type groups struct {
	self      *peer
	newcomers []Peer // the nodes that have sent all their claims since the last merge
}

// own returns the group of this node.
func (g *groups) own() string { return g.self.group }

func (g *groups) join(group string) { g.self.group = group }

// lead puts this node into the group that it coordinates.
func (g *groups) lead() { g.join(g.self.Name) }

// leads reports whether p is in the group that this node coordinates.
func (g *groups) leads(p *peer) bool { return p.group == g.self.Name }

func (g *groups) remove(p *peer) { p.group = "" }

// isForeign reports whether a Hello, which may be nil, comes from another group.
func (g *groups) isForeign(h *Hello) bool { return h != nil && h.Group != "" && h.Group != g.own() }

// admit sets the group of p from a Hello on stream s. Call it before p is attached to s.
func (g *groups) admit(p *peer, s Stream, stated string) {
	followsSelf := stated == g.self.Name
	switch {
	case stated == "" && p.follower.isConnected():
		// p has stalled, but so briefly that its last stream is still open. It stays in its group.
	case followsSelf && !g.leads(p):
		// p has not noticed that this node timed it out. No node name has a space, so this is a
		// separate group.
		p.group = "before " + stated
	default:
		p.group = stated
	}

	// If this node has stalled, a Hello on the old stream shows that its followers have waited.
	if followsSelf && p.follower.stream == s && g.own() == "" {
		g.lead()
	}
	g.addNewcomer(p)
}

func (g *groups) addNewcomer(p *peer) { g.newcomers = append(g.newcomers, p.Peer) }

func (g *groups) hasNewcomers() bool { return len(g.newcomers) > 0 }

// sizes counts the hosts of each group. complete is false if the list may lack a lease.
func (g *groups) sizes(m *members) (sizes map[string]int, complete bool) {
	if len(m.unreadable) > 0 {
		return nil, false
	}

	sizes = map[string]int{}
	allKnown := true
	for _, host := range m.hosts() {
		for i, p := range host {
			if !p.follower.claimsKnown && !g.canDecideWithout(p) {
				return nil, false
			}
			allKnown = allKnown && p.follower.claimsKnown
			if isCounted := slices.ContainsFunc(host[:i], func(q *peer) bool { return q.group == p.group }); !isCounted {
				sizes[p.group]++
			}
		}
	}
	delete(sizes, "")

	// When groups meet, a slow node may have been in either, and its tokens have to be renewed.
	return sizes, allKnown || len(sizes) == 1
}

// canDecideWithout reports whether the coordinator may proceed before p has sent its claims again.
// A slow node in the coordinator's group has no leases other than those on the list.
func (g *groups) canDecideWithout(p *peer) bool {
	return p.contact.slow && g.leads(p) && g.leads(g.self)
}

// merge puts all followers into the group of this node, and returns the message that tells them so.
// The message names the newcomers, because the next coordinator must wait for their claims, too.
func (g *groups) merge(peers []*peer) Message {
	for _, p := range peers {
		if p.follower.isConnected() {
			p.group = g.self.Name
			g.lead()
		}
	}
	announcement := Message{Peers: g.newcomers, Group: g.self.Name}
	g.newcomers = nil
	return announcement
}
