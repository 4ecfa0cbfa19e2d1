package coordinator

// receiveHint keeps the hint in a message from a follower, if there is one.
func (n *Node) receiveHint(s Stream, m Message) {
	if p := n.streams[s]; p != nil && m.Hint != nil {
		p.hint = m.Hint.Text
	}
}
