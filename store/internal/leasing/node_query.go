package leasing

import (
	"time"

	"highlander"
)

// HasSession reports whether Join, Acquire or SetHint was ever called. Until then the node writes nothing.
func (n *Node) HasSession() bool { return n.own.current != nil }

// IsStored reports whether the watch shows the current session of this node.
func (n *Node) IsStored() bool { return n.HasSession() && n.own.current.revision != "" }

// IsHolding reports whether a child runs on this node that has to stop unless the session is renewed.
func (n *Node) IsHolding() bool { return n.claims.isHolding() }

// IsRidingOut reports whether a child runs here that would have been stopped without Config.RideOut.
func (n *Node) IsRidingOut() bool { return n.IsHolding() && n.validity.isRidingOut(n.now) }

// RidesOutUntil returns when the children are told to stop, unless a renewal is confirmed before.
func (n *Node) RidesOutUntil() Instant { return n.validity.ridesOutUntil() }

// SwapTimeout returns how long the driver waits for the result of a write.
func (n *Node) SwapTimeout() time.Duration {
	if n.IsResting() {
		return n.config.TTL
	}
	return n.pace.swapTimeout()
}

// Holder returns the holder of an id, if it has one.
func (n *Node) Holder(id string) (highlander.Holder, bool) {
	if state := n.ids.find(id); state != nil {
		return state.reportedHolder()
	}
	return highlander.Holder{}, false
}

// Holders returns the holders of all ids, sorted by id.
func (n *Node) Holders() []highlander.Holder { return n.ids.holders() }

// IsForgotten reports whether the record of an id says that it was retired.
func (n *Node) IsForgotten(name string) bool {
	id := n.ids.find(name)
	return id != nil && id.Forgotten
}

// Members returns the nodes that have a live session, sorted by name.
func (n *Node) Members() []highlander.Member { return n.sessions.members() }

// TakePeerChanges returns the nodes that have become peers (true) or stopped being peers (false) since
// the last call. A peer is another node that has a live session, or that a roll call awaits.
func (n *Node) TakePeerChanges() map[string]bool { return n.sessions.census.takePeerChanges() }

// HasEnded reports whether the server shows an ended session of a node.
func (n *Node) HasEnded(node string) bool { return n.sessions.hasEnded(node) }

// Neighbour returns the process whose death this node waits for, or "" if there is none.
func (n *Node) Neighbour() string {
	if !n.HasSession() || n.watch.process == "" {
		return ""
	}
	return ringOf(&n.sessions, n.own.current).after(n.own.current, n.watch.process)
}

// Inspect returns the members, and the ids that highlander.Inspector lists.
func (n *Node) Inspect(last LastWrite) Inspection { return inspect(n.ids, n.liveness(), last) }

// CanInspectIn returns how long this node has to go on watching before Inspect can tell a silent
// node from a node whose clock is behind.
func (n *Node) CanInspectIn() time.Duration { return n.liveness().probeTimeLeft() }

// AreAllSilent reports whether there are sessions, and none is being renewed. Either all nodes have
// died, or the server refuses writes.
func (n *Node) AreAllSilent() bool { return n.liveness().areAllSilent() }

// TestWrite returns a write that changes nothing, to find out whether the server accepts any.
func (n *Node) TestWrite() (_ Record, found bool) { return n.ids.anyRecord() }

func (n *Node) liveness() liveness {
	return liveness{clock: n.clock, sessions: &n.sessions, self: n.own.current, watchDelay: n.watch.delay}
}
