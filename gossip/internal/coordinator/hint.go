package coordinator

// Hint is a highlander.Member.Hint on its way to the coordinator, which alone keeps those of other
// nodes. It is a struct because gob would not transmit a pointer to an empty string.
type Hint struct{ Text string }

// SetHint replaces the hint of this node.
func (n *Node) SetHint(text string) {
	if text == n.self.hint {
		return
	}
	n.self.hint = text
	if n.upstream != 0 { // otherwise the next Hello carries it
		n.send(n.upstream, Message{Hint: &Hint{text}})
	}
}

// receiveHint keeps the hint in a message from a follower, if there is one.
func (n *Node) receiveHint(s Stream, m Message) {
	if p := n.streams[s]; p != nil && m.Hint != nil {
		p.hint = m.Hint.Text
	}
}

// Hints returns the hints that the coordinator knows to be current, by the name of the node.
func (n *Node) Hints() map[string]string {
	hints := map[string]string{}
	for _, p := range n.peers {
		if p.claimsKnown && p.hint != "" {
			hints[p.Name] = p.hint
		}
	}
	return hints
}
