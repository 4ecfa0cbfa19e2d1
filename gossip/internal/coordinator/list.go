package coordinator

import "slices"

// forgetClaims removes the claims of p from the list: p is gone, or will send them again.
func (n *Node) forgetClaims(p *peer) {
	p.detach()
	for _, c := range p.sortedClaims() {
		n.removeClaim(c)
	}
	clear(p.claims)
}

func (n *Node) removeClaim(c *claim) {
	e := n.ids[c.ID]
	e.claims = slices.DeleteFunc(e.claims, func(o *claim) bool { return o == c })
	c.peer.load.Remove(c.load())
	n.markChanged(e)
}

// markChanged makes the next decide choose the holder of an id again.
func (n *Node) markChanged(e *entry) {
	if e.placed {
		n.rebalancer.passAt = 0
	}
	if !e.changed {
		e.changed = true
		n.changed = append(n.changed, e)
	}
}

// groupSizes counts the nodes of each group. complete is false if the list may lack a lease.
func (n *Node) groupSizes() (sizes map[string]int, complete bool) {
	if len(n.unreadable) > 0 {
		return nil, false
	}

	sizes = map[string]int{}
	allKnown := true
	for _, p := range n.peers {
		if p.presence == gone {
			continue
		}
		if !p.claimsKnown && !n.canDecideWithout(p) {
			return nil, false
		}
		allKnown = allKnown && p.claimsKnown
		sizes[p.group]++
	}
	delete(sizes, "") // these nodes are new or were frozen: they are no group

	// When groups meet, a slow node may have been in either, and its tokens have to be renewed.
	return sizes, allKnown || len(sizes) == 1
}

// renewTokens marks the leases that need a higher token. When groups meet, or a node was
// frozen, another coordinator may have granted the same id meanwhile.
func (n *Node) renewTokens(sizes map[string]int) {
	for _, p := range n.peers {
		if len(sizes) > 1 || p.group == "" {
			for _, c := range p.sortedClaims() {
				if c.Token != 0 {
					c.renew = true
					n.markChanged(n.ids[c.ID])
				}
			}
		}
	}
}

// mergeGroups puts all peers into the group of this coordinator, and tells them the newcomers:
// the next coordinator must wait for the claims of the newcomers, too. A node gets a group when a
// coordinator knows its claims, or when it grants a lease itself, and loses it when it is frozen.
func (n *Node) mergeGroups() {
	for _, p := range n.peers {
		if p.stream != 0 {
			p.group, n.self.group = n.self.Name, n.self.Name
			n.send(p.stream, Message{Peers: n.newcomers, Group: n.self.Name})
		}
	}
	n.newcomers = nil
}

// lease returns the lease of the id, if a node has it.
func (n *Node) lease(e *entry) []Holder {
	holder := e.holder()
	if holder == nil {
		return nil
	}
	h := Holder{Claim: holder.Claim, Node: holder.peer.Name}
	if next := n.next(e, "", nil); next != nil {
		h.Next = next.peer.Name
	}
	return []Holder{h}
}

// holderOf returns the holder of an id on the list, or nil.
func (n *Node) holderOf(id string) *claim {
	if e := n.ids[id]; e != nil {
		return e.holder()
	}
	return nil
}
