package coordinator

// The coordinator does not ask for the move of a pinned lease. If a request and a pin cross, the
// holder ignores the request, and the coordinator withdraws it when it hears of the pin.

// Pin implements hooks.Pinner for a lease of this node.
func (n *Node) Pin(number uint64) bool {
	if n.claims[number].askedToMove {
		return false
	}
	n.setPinned(number, true)
	return true
}

// Unpin implements hooks.Pinner for a lease of this node.
func (n *Node) Unpin(number uint64) { n.setPinned(number, false) }

func (n *Node) setPinned(number uint64, pinned bool) {
	if c, ok := n.claims[number]; ok && c.Pinned != pinned {
		c.Pinned = pinned
		n.changeCondition(c)
	}
}

// handleMove handles the coordinator's request to release the lease c.
func (n *Node) handleMove(c Claim, placed bool) {
	if placed && c.Pinned {
		return
	}
	c.askedToMove = true
	n.claims[c.Number] = c
	n.ready.Moved = append(n.ready.Moved, c)
}
