package coordinator

import "slices"

func (n *Node) removeClaim(c *claim) {
	e := n.ids[c.ID]
	e.claims = slices.DeleteFunc(e.claims, func(o *claim) bool { return o == c })
	c.peer.load.Remove(c.load())
	n.markChanged(e)
}

func (n *Node) removeAll(p *peer) {
	for _, c := range p.sortedClaims() {
		n.removeClaim(c)
	}
	clear(p.claims)
}

func (n *Node) reconsider(p *peer) {
	for _, c := range p.sortedClaims() {
		n.markChanged(n.ids[c.ID])
	}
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

// renewTokens marks the leases that need a higher token. When groups meet, or a node was
// frozen, another coordinator may have granted the same id meanwhile.
func (n *Node) renewTokens(sizes map[string]int) {
	for _, p := range n.members.peers {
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

// deferGrant makes retryGrants look at a free id.
func (n *Node) deferGrant(e *entry) {
	if !e.deferred {
		e.deferred = true
		n.deferred = append(n.deferred, e)
	}
}

// retryGrants marks the deferred ids that no longer have to wait. There may be many, so it looks
// at them only once a tick.
func (n *Node) retryGrants() {
	if len(n.deferred) == 0 || n.clock.now-n.retriedAt < TickEvery/2 || n.grantsNothing() {
		return
	}
	n.retriedAt = n.clock.now
	n.deferred = slices.DeleteFunc(n.deferred, func(e *entry) bool {
		if next := n.next(e, "", nil); next != nil && e.holder() == nil {
			if !n.mayGrant(next) {
				return false
			}
			n.markChanged(e)
		}
		e.deferred = false
		return true
	})
}
