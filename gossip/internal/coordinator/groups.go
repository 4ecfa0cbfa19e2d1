package coordinator

import (
	"slices"
	"time"
)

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

// admit sets p's group after p has sent a Hello on stream s, in which p names the group stated.
// admit looks at p's previous stream, so call it before followers.attach replaces that stream.
func (g *groups) admit(p *peer, s Stream, stated string) {
	followsSelf := stated == g.self.Name
	switch {
	case stated == "" && p.follower.isConnected():
		// p states no group because it has stalled. But p still has an open stream to this node, and this node
		// would have closed that stream if it had timed p out. So keep p in its group.
	case followsSelf && !g.leads(p):
		// p still counts itself in this node's group, but this node has timed p out. Put p into a separate group.
		p.group = timedOutOf(stated)
	default:
		p.group = stated
	}

	// After a stall, this node is in no group. A follower that had timed this node out would have closed its
	// stream. So if the Hello has arrived on the stream that p was already using, p still follows this node, and
	// this node rejoins its own group.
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
	hasSlow := false
	for _, host := range m.hosts() {
		for i, p := range host {
			if !p.follower.claimsKnown && !g.canDecideWithout(p) {
				return nil, false
			}
			hasSlow = hasSlow || !p.follower.claimsKnown && !p.contact.late
			if isCounted := slices.ContainsFunc(host[:i], func(q *peer) bool { return q.group == p.group }); !isCounted {
				sizes[p.group]++
			}
		}
	}
	delete(sizes, "")

	// The coordinator may go on without a slow node only if there is a single group. When several groups meet, the
	// slow node may have been in any of them, and may hold leases from another coordinator. Its leases also need new
	// tokens, as all leases do when groups meet (rule Token). Neither applies to a late node, because only the sole
	// coordinator calls a node late.
	return sizes, !hasSlow || len(sizes) == 1
}

// canDecideWithout reports whether the coordinator may grant ids before p has resent its claims (rules Skip slow
// and Skip late). It may if p is slow or late, and is in the coordinator's group. The list contains p's earlier claims,
// and only this coordinator has granted leases to p since, so none of p's leases is missing from the list.
//
// The coordinator must also be in that group itself. It leaves the group when it stalls, because p may have
// followed another coordinator during the stall.
func (g *groups) canDecideWithout(p *peer) bool {
	return (p.contact.slow || p.contact.late) && g.leads(p) && g.leads(g.self)
}

// noteDropouts counts a dropout for each node that returns from a netsplit to a larger group that has stayed
// together. Two groups do not count as having stayed together: the nodes that this node has timed out and, if
// wasCutOff is true, this node's own group. sizes is the result of groups.sizes. Call noteDropouts before
// groups.merge.
func (g *groups) noteDropouts(peers []*peer, sizes map[string]int, wasCutOff bool, now time.Duration) {
	largest := 0
	for group, size := range sizes {
		if group != timedOutOf(g.self.Name) && (group != g.own() || !wasCutOff) {
			largest = max(largest, size)
		}
	}
	for _, p := range peers {
		if p.follower.claimsKnown && p.group != "" && sizes[p.group] < largest {
			p.dropouts.Note(now)
		}
	}
}

// timedOutOf returns the group of the followers that a coordinator has timed out. Its name contains a space, so
// that it cannot be the name of any coordinator.
func timedOutOf(coordinator string) string { return "before " + coordinator }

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
