package leasing

// census counts what the live sessions state, so that no event needs to look at all of them.
type census struct {
	ownNode string // Config.Name

	peers       map[string]int // the other nodes, with the number of sessions that belong to each or await it
	rollCalls   int            // sessions that show a roll call
	withoutRest int            // sessions of releases that do not know the rule Rest

	// peerChanges has the nodes that have become peers (true) or stopped being peers (false) since the
	// last takePeerChanges. Opposite changes cancel out.
	peerChanges map[string]bool
}

func newCensus(ownNode string) census {
	return census{ownNode: ownNode, peers: map[string]int{}, peerChanges: map[string]bool{}}
}

// noteChange replaces one value of a session by the next.
func (c *census) noteChange(before, after sessionValue) {
	c.count(after, +1) // first, so that a renewal does not remove its node for a moment
	c.count(before, -1)
}

func (c *census) count(value sessionValue, delta int) {
	if value.Ended {
		return
	}
	c.countPeer(value.Node, delta)
	c.countPeer(value.RollCall.Awaits, delta)
	if value.RollCall.Until != 0 {
		c.rollCalls += delta
	}
	if value.Node != "" && value.Crowd.TTL == 0 {
		c.withoutRest += delta
	}
}

// nodes returns the size of the cluster, with this node.
func (c *census) nodes() int { return len(c.peers) + 1 }

func (c *census) countPeer(node string, delta int) {
	if node == "" || node == c.ownNode {
		return
	}
	wasPeer := c.peers[node] > 0
	isPeer := addCount(c.peers, node, delta) > 0
	switch _, isPending := c.peerChanges[node]; {
	case isPeer == wasPeer:
	case isPending:
		delete(c.peerChanges, node)
	default:
		c.peerChanges[node] = isPeer
	}
}

func (c *census) takePeerChanges() map[string]bool {
	changes := c.peerChanges
	c.peerChanges = map[string]bool{}
	return changes
}

// addCount adds to the count of a key, and returns the result. It leaves no entry with a count of zero.
func addCount[K comparable](counts map[K]int, key K, delta int) int {
	count := counts[key] + delta
	if counts[key] = count; count == 0 {
		delete(counts, key)
	}
	return count
}
