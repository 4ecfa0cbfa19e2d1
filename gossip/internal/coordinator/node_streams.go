package coordinator

import (
	"maps"
	"slices"
)

// Accept returns the number of a stream that another node has opened.
func (n *Node) Accept() Stream {
	n.streamCount++
	n.streams[n.streamCount] = nil
	return n.streamCount
}

// Closed reports that a stream has ended, or could not be opened.
func (n *Node) Closed(s Stream) {
	if s == n.upstream {
		n.upstream, n.backlog = 0, nil
		return
	}
	if p := n.streams[s]; p != nil {
		p.detach() // its claims stay on the list, in case it is slow
	}
	delete(n.streams, s)
}

// Receive handles a message. It ignores messages on a stream that this node has closed.
func (n *Node) Receive(s Stream, m Message) {
	p, accepted := n.streams[s]
	if !accepted && (s != n.upstream || s == 0) {
		return
	}
	n.clock.catchUp(m.Clock)
	for _, q := range m.Peers {
		if p := n.peerFor(q); m.Hello != nil && m.Hello.Group != "" && m.Hello.Group != n.self.group {
			n.mayHaveLeft(p)
		}
	}
	if s == n.upstream {
		n.coordinator.lastMessageAt = n.clock.now
	}
	switch {
	case s == n.upstream && n.backlog != nil:
		n.answered = true
		n.heardFrom(n.coordinator)
		n.receiveAfterStall(m)
	case s == n.upstream:
		n.receiveFromCoordinator(m)
	case m.Hello != nil:
		n.receiveHello(s, m)
	case p != nil:
		n.receiveFromFollower(p, m)
	}
	n.receiveHint(s, m)
}

// followOldest makes the oldest node the coordinator, and dials it if there is no stream.
func (n *Node) followOldest() {
	oldest := n.peers[slices.IndexFunc(n.peers, func(p *peer) bool { return p.presence != gone })]
	if oldest != n.coordinator {
		n.disconnect()
		if n.coordinator == n.self {
			n.stopCoordinating()
		}
		n.coordinator, n.dialed = oldest, 0
		if oldest == n.self {
			n.setClaims(n.self, n.self.group, n.allClaims())
			n.updatedUpTo = 0
			n.resubmitAll()
		}
	}
	if n.coordinator != n.self && n.upstream == 0 && (n.answered || n.clock.now-n.dialed >= TickEvery) {
		n.streamCount++
		n.upstream, n.answered, n.dialed = n.streamCount, false, n.clock.now
		n.upstreamGeneration = unknownGeneration
		n.upstreamFeed = feed{}
		n.upstreamUploaded = false
		n.ready.Dial = append(n.ready.Dial, Dial{n.upstream, oldest.Peer})
		n.sayHello()
	}
}

// stopCoordinating takes this node off its own list. The others stay until their streams end.
func (n *Node) stopCoordinating() {
	n.forgetClaims(n.self)
	maps.DeleteFunc(n.unconfirmed, func(_ uint64, save *unconfirmedSave) bool { return save.from == n.self })
	n.queue = slices.DeleteFunc(n.queue, func(q queuedRequest) bool { return q.from == n.self })
}

// disconnect closes the stream to the coordinator, which then waits for the claims of this node.
func (n *Node) disconnect() {
	if n.upstream != 0 {
		n.close(n.upstream)
	}
	n.upstream, n.backlog = 0, nil
}

func (n *Node) sayHello() {
	n.send(n.upstream, Message{Hello: &Hello{n.self.Peer, n.self.group}, Claims: n.allClaims(), Peers: n.possibleHolders(), Hint: &Hint{n.self.hint}})
}

// possibleHolders returns the nodes that a coordinator has to know of: the members and, with a
// quorum, the nodes that have only just been given up, as their children may not have stopped yet.
func (n *Node) possibleHolders() []Peer {
	peers := n.Members()
	for _, a := range n.missing {
		if n.needsQuorum() && n.clock.now-a.givenUpAt < forgetAfter/2 { // a coordinator that knew it still does
			peers = append(peers, a.Peer)
		}
	}
	return peers
}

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

// receiveAfterStall holds back a message from the coordinator, or handles the whole backlog.
func (n *Node) receiveAfterStall(m Message) {
	b := n.backlog
	b.messages = append(b.messages, m)
	if m.Clock < b.until {
		return
	}

	n.backlog = nil
	n.self.group = b.group
	for _, m := range b.messages {
		n.receiveFromCoordinator(m)
	}
}

// receiveFromCoordinator handles a message from the coordinator.
func (n *Node) receiveFromCoordinator(m Message) {
	n.answered = true
	n.heardFrom(n.coordinator)
	if m.Group != "" {
		n.self.group = m.Group
	}
	for _, c := range m.Claims {
		n.applyDecision(c)
	}
	if m.Again {
		n.sayHello()
	}
	if len(m.Peers) > 0 && n.upstreamGeneration == unknownGeneration { // the answer to the first Hello
		n.upstreamGeneration = generationOf(m)
		n.upstreamServesJobs = m.ServesJobs
		if m.Extended {
			n.uploadCheckpoints(n.upstream)
		}
		n.resubmitAll()
	}

	n.receiveRecords(n.upstream, m.Records)
	n.upstreamUploaded = n.upstreamUploaded || m.Uploaded
	n.hearResumption(m, n.upstreamUploaded)
	if len(m.Confirm) > 0 {
		n.confirmWhenWritten(m)
	}
	for _, r := range m.Replies {
		n.receiveReply(r)
	}
	n.ready.Notes = append(n.ready.Notes, m.Notes...)
}

// receiveHello replaces the claims of the sender. If the sender was frozen so briefly that its
// last stream is still open, the sender stays in its group.
func (n *Node) receiveHello(s Stream, m Message) {
	h := m.Hello
	p := n.peerFor(h.From)
	n.heardFrom(p)
	p.lastMessageAt = n.clock.now
	group := h.Group
	switch {
	case group == "" && p.stream != 0:
		group = p.group
	case group == n.self.Name && group != p.group:
		group = "before " + group // it still follows this node, which has given it up; no node name has a space
	}
	if p.stream == s && h.Group == n.self.Name && n.self.group == "" {
		n.self.group = n.self.Name // this node has stalled, and its followers have waited for it
	}
	if p.stream != 0 && p.stream != s {
		n.close(p.stream)
		delete(n.streams, p.stream)
	}
	isNew := p.stream != s && h.Group == "" && len(m.Claims) == 0
	if p.stream != s {
		p.requests = 0
		p.resetStream(generationOf(m))
	}
	p.requests = max(p.requests-1, 0)
	n.setClaims(p, group, m.Claims)
	p.claimsKnown = p.requests == 0 // else these claims may be older than the last request
	p.stream, n.streams[s] = s, p
	n.answerHello(p, isNew)
}

// answerHello tells p who is there. A new node also gets all checkpoints at once: in a rolling
// deploy, it may soon be the only node.
func (n *Node) answerHello(p *peer, isNew bool) {
	peers := []Peer{n.coordinator.Peer}
	if n.coordinator == n.self {
		peers = n.Members()
	}

	upload := isNew && p.generation == extended && len(n.table.checkpoints) > 0
	n.send(p.stream, Message{Peers: peers, Uploaded: !upload, ServesJobs: true})
	if upload {
		n.uploadCheckpoints(p.stream)
	}
}

// receiveFromFollower handles a message, other than a Hello, on the stream of p.
func (n *Node) receiveFromFollower(p *peer, m Message) {
	p.heard = n.clock.now
	p.lastMessageAt = n.clock.now
	for _, c := range m.Claims {
		n.updateClaim(p, c)
	}
	for _, c := range m.Conditions {
		n.updateCondition(p, c)
	}

	n.reloadOutdated(p, m)
	n.receiveRecords(p.stream, m.Records)
	p.uploaded = p.uploaded || m.Uploaded
	p.stoppedLastAt = max(p.stoppedLastAt, m.StoppedLastAt)
	n.hearResumption(m, p.uploaded)
	n.receiveRequests(p, m)
	for _, number := range m.Confirm {
		n.noteStored(number, p)
	}
}

// mayHaveLeft handles p after a node of another group has named p: p may have joined that
// group in a netsplit too short to be noticed here, so the coordinator waits for its claims.
func (n *Node) mayHaveLeft(p *peer) {
	switch {
	case p.presence == gone:
		n.setPresence(p, rumored)
	case p.claimsKnown && p.stream != 0 && p.group == n.self.group:
		n.askForClaims(p)
	}
}

// askAllForClaims makes all nodes that follow this one send their claims again.
func (n *Node) askAllForClaims() {
	for _, p := range n.peers {
		if p.stream != 0 {
			n.askForClaims(p)
		}
	}
}

func (n *Node) askForClaims(p *peer) {
	if !p.slow { // else its patience would begin again
		p.heard = n.clock.now
	}
	p.claimsKnown = false
	p.requests++
	n.send(p.stream, Message{Again: true})
}
