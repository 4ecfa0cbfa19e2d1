package coordinator

import "slices"

// groups tracks which side of a netsplit each node was on, so that the holder from the larger side keeps its
// lease when the sides meet (rule Conflict).
//
// A group is a coordinator with its followers, and is named after the coordinator. A follower joins the group
// when the coordinator has processed its claims. The coordinator joins its own group when a follower joins,
// or when it grants a lease. A node that is new or has stalled is in no group, and its peer.group is empty.
type groups struct {
	self *peer

	// newcomers are the nodes that have sent a Hello since groups.merge last ran. This node also adds itself
	// when it becomes the coordinator.
	newcomers []Peer
}

// own returns the name of this node's group, or "" if it is in no group.
func (g *groups) own() string { return g.self.group }

func (g *groups) join(group string) { g.self.group = group }

// lead puts this node into the group that is named after it, as that group's coordinator.
func (g *groups) lead() { g.join(g.self.Name) }

// leads reports whether p is in the group that this node coordinates.
func (g *groups) leads(p *peer) bool { return p.group == g.self.Name }

func (g *groups) remove(p *peer) { p.group = "" }

// isForeign reports whether the sender of a Hello is in a group other than this node's. h may be nil.
func (g *groups) isForeign(h *Hello) bool { return h != nil && h.Group != "" && h.Group != g.own() }

// admit sets p's group after p has sent a Hello on stream s. stated is the group that p names in that Hello.
// admit looks at p's previous stream, so call it before followers.attach replaces that stream.
func (g *groups) admit(p *peer, s Stream, stated string) {
	followsSelf := stated == g.self.Name
	switch {
	case stated == "" && p.follower.isConnected():
		// p states no group because it has stalled. Its previous stream is still open, so this node has not
		// timed it out. Keep p in its group.
	case followsSelf && !g.leads(p):
		// p still counts itself in this node's group, but this node has timed it out. Put p into a separate
		// group. Its name contains a space, and so cannot equal a node's name.
		p.group = "before " + stated
	default:
		p.group = stated
	}

	// After a stall, this node is in no group. A Hello on a follower's existing stream shows that the
	// follower has not timed this node out, so this node rejoins its own group.
	if followsSelf && p.follower.stream == s && g.own() == "" {
		g.lead()
	}
	g.addNewcomer(p)
}

func (g *groups) addNewcomer(p *peer) { g.newcomers = append(g.newcomers, p.Peer) }

func (g *groups) hasNewcomers() bool { return len(g.newcomers) > 0 }

// sizes returns the number of hosts in each group. complete is false if some node may hold a lease that is
// not on the coordinator's list, in which case no id may be granted (rule All claims).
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

	// The coordinator may go on without the claims of a slow node only if there is a single group. If several
	// groups are meeting, it does not know which of them the slow node was in. All leases then need new tokens
	// too, including the slow node's. So the list is incomplete until that node has sent its claims.
	return sizes, allKnown || len(sizes) == 1
}

// canDecideWithout reports whether the coordinator is allowed to grant ids before p has resent its claims. That
// is allowed if p is slow and is in the coordinator's group. The coordinator has then granted all of p's leases
// itself, so they are already on its list (rule Skip slow). It is not allowed while the coordinator is outside
// its own group, for example after a stall.
func (g *groups) canDecideWithout(p *peer) bool {
	return p.contact.slow && g.leads(p) && g.leads(g.self)
}

// merge puts all connected followers into this node's group, and returns the message that tells them so. The
// message also names the nodes in g.newcomers. A follower that later becomes the coordinator then knows that it
// must wait for the claims of those nodes (rule Announce).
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
