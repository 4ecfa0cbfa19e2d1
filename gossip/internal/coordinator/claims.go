package coordinator

// The coordinator does not ask for the move of a pinned lease. If a request and a pin cross, the
// holder ignores the request, and the coordinator withdraws it when it hears of the pin.

// handleMove handles the coordinator's request to release the lease c.
func (n *Node) handleMove(c Claim, placed bool) {
	if placed && c.Pinned {
		return
	}
	c.askedToMove = true
	n.claims[c.Number] = c
	n.ready.Moved = append(n.ready.Moved, c)
}
