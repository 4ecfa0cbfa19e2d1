package coordinator

// This file routes the events of streams: first as a follower, and then as the coordinator.

// Accept returns the number of a stream that another node has opened.
func (n *Node) Accept() Stream {
	n.lastStream++
	n.followers.accept(n.lastStream)
	return n.lastStream
}

// Closed reports that a stream has ended, or could not be opened.
func (n *Node) Closed(s Stream) {
	if s == n.upstream.stream {
		n.upstream.noteClosed()
	} else {
		n.followers.noteClosed(s) // the follower may only be slow, so its claims stay on the list
	}
}

// HungUp reports, before Closed, that the machine at the other end has closed a stream while its node
// has not. That happens when a process ends. A firewall can reset a stream, but does not close it.
func (n *Node) HungUp(s Stream) {
	if p := n.peerOn(s); p != nil {
		p.contact.noteHungUp()
	}
}

// peerOn returns the other end of a stream, or nil if that is unknown.
func (n *Node) peerOn(s Stream) *peer {
	if s == n.upstream.stream {
		return n.members.coordinator
	}
	return n.followers.byStream[s]
}

// hasStreamWith reports whether a stream on which p has spoken is still open.
func (n *Node) hasStreamWith(p *peer) bool {
	return p.follower.isConnected() || (p == n.members.coordinator && n.upstream.isOpen() && n.upstream.answered)
}

// Receive handles a message. It ignores messages on a stream that this node has closed.
func (n *Node) Receive(s Stream, m Message) {
	from, isAccepted := n.followers.byStream[s]
	isUpstream := n.upstream.isOpen() && s == n.upstream.stream
	if !isAccepted && !isUpstream {
		return
	}

	n.clock.catchUp(m.Clock)
	for _, q := range m.Peers {
		if m.Contacts.find(q.Name).Missing {
			continue // see possibleHolders
		}
		p := n.members.learn(q, n.clock.now)
		if n.groups.isForeign(m.Hello) {
			n.mayHaveLeft(p, from != nil && from.follower.hasNamed(p))
		}
	}
	switch {
	case isUpstream:
		n.receiveUpstream(m)
	case m.Hello != nil:
		n.receiveHello(s, m)
	case from != nil:
		n.receiveFromFollower(from, m)
	}
	if p := n.followers.byStream[s]; p != nil && m.Hint != nil {
		p.follower.setHint(m.Hint.Text)
	}
}

// followOldest makes the oldest node the coordinator, and dials it if there is no stream.
func (n *Node) followOldest() {
	if previous := n.members.elect(); previous != n.members.coordinator {
		n.disconnect()
		n.upstream.resetDialTimer()
		if previous == n.members.self {
			n.stopCoordinating()
		} else if n.members.isCoordinator() {
			n.startCoordinating()
		}
	}
	if !n.members.isCoordinator() && n.upstream.shouldDial(n.clock.now) {
		n.lastStream++
		n.upstream.open(n.lastStream, n.clock.now)
		n.ready.Dial = append(n.ready.Dial, Dial{n.lastStream, n.Coordinator()})
		n.sayHello()
	}
}

// startCoordinating puts this node on its own list, as a Hello does for a follower.
func (n *Node) startCoordinating() {
	self := n.members.self
	n.groups.addNewcomer(self)
	n.followers.attachSelf(self)
	n.setClaims(self, n.claims.submitted())
	n.history.rewind()
	n.resubmitAll()
}

// stopCoordinating takes this node off its own list. The claims of the other nodes stay there.
func (n *Node) stopCoordinating() {
	n.followers.detach(n.members.self)
	n.list.removeAll(n.members.self)
	n.queue.removeAll(n.members.self)
	n.confirmations.removeAll(n.members.self)
}

// disconnect closes the stream to the coordinator, which then waits for the claims of this node.
func (n *Node) disconnect() {
	n.close(n.upstream.stream)
	n.upstream.noteClosed()
}

func (n *Node) sayHello() {
	self := n.members.self
	n.send(n.upstream.stream, Message{
		Hello:    &Hello{self.Peer, n.groups.own()},
		Claims:   n.claims.submitted(),
		Peers:    n.possibleHolders(),
		Hint:     &Hint{self.follower.hint},
		Contacts: n.contacts(n.members.peers),
	})
}

// possibleHolders returns the nodes that are not gone. That includes rumored nodes, because a coordinator
// that has just joined has missed their announcement.
//
// With a quorum, it adds the nodes that have just timed out. Those are for a coordinator of release 0.5
// or earlier, which ignores Message.Contacts.
func (n *Node) possibleHolders() []Peer {
	if !n.quorum.isRequired() {
		return n.members.notGone()
	}
	return append(n.members.notGone(), n.absences.recent(n.clock.now)...)
}

// SetHint replaces the hint of this node.
func (n *Node) SetHint(text string) {
	changed := n.members.self.follower.setHint(text)
	if changed && n.upstream.isOpen() { // without a stream, the next Hello carries the hint
		n.send(n.upstream.stream, Message{Hint: &Hint{text}})
	}
}

// receiveUpstream passes a message from the coordinator through the backlog, if there is one.
func (n *Node) receiveUpstream(m Message) {
	n.upstream.noteAnswer()
	n.heardFrom(n.members.coordinator)
	n.members.coordinator.contact.noteMessage(n.clock.now)

	if n.upstream.backlog == nil {
		n.receiveFromCoordinator(m)
	} else if b := n.upstream.addToBacklog(m); b != nil {
		n.groups.join(b.group)
		for _, m := range b.messages {
			n.receiveFromCoordinator(m)
		}
	}
}

// receiveFromCoordinator handles a message from the coordinator.
func (n *Node) receiveFromCoordinator(m Message) {
	if m.Group != "" {
		n.groups.join(m.Group)
	}
	for _, name := range m.Ended {
		n.Ended(name)
	}
	n.adoptContacts(m)
	for _, c := range m.Claims {
		n.applyDecision(c)
	}
	if m.Again {
		n.sayHello()
	}
	if n.upstream.completeHandshake(m) {
		if m.Extended {
			n.uploadCheckpoints(n.upstream.stream)
		}
		n.resubmitAll()
	}

	n.receiveRecords(n.upstream.stream, m.Records)
	if m.Uploaded {
		n.upstream.noteUploaded()
	}
	n.resumption.receive(m, n.upstream.uploaded, n.clock.now)
	if len(m.Confirm) > 0 {
		n.confirmWhenWritten(m)
	}
	for _, r := range m.Replies {
		n.receiveReply(r)
	}
	n.ready.Notes = append(n.ready.Notes, m.Notes...)
}

// receiveHello makes the sender a follower, and replaces its claims.
func (n *Node) receiveHello(s Stream, m Message) {
	p := n.members.learn(m.Hello.From, n.clock.now)
	n.heardFrom(p)
	p.contact.noteMessage(n.clock.now)
	n.groups.admit(p, s, m.Hello.Group)

	isNewStream := p.follower.stream != s
	if isNewStream {
		n.close(n.followers.detach(p))
	}
	n.followers.attach(p, s, generationOf(m))
	p.follower.noteHello(m.Peers, n.clock.toLocal(m.Clock))
	if m.Contacts != nil {
		n.receiveContacts(m.Contacts, n.groups.leads(p))
	}
	n.setClaims(p, m.Claims)

	// A new node may already be in a group, with the other new nodes of its host.
	isNewNode := m.Hello.Group == "" && len(m.Claims) == 0 || p.HostID != "" && !m.Resumed
	n.answerHello(p, isNewStream && isNewNode)
}

// answerHello tells p the members. A new node also gets all checkpoints at once: in a rolling
// deploy, it may soon be the only node.
func (n *Node) answerHello(p *peer, isNew bool) {
	peers := []Peer{n.members.coordinator.Peer}
	if n.members.isCoordinator() {
		peers = n.Members()
	}

	var ended []string
	if n.quorum.isRequired() { // memberlist may still have listed them to p
		ended = n.members.ended()
	}

	upload := isNew && p.follower.generation == extended && len(n.table.checkpoints) > 0
	n.send(p.follower.stream, Message{Peers: peers, Ended: ended, Uploaded: !upload, ServesJobs: true})
	if upload {
		n.uploadCheckpoints(p.follower.stream)
	}
}

// receiveFromFollower handles a message, other than a Hello, on the stream of p.
func (n *Node) receiveFromFollower(p *peer, m Message) {
	p.contact.noteMessage(n.clock.now)
	for _, c := range m.Claims {
		n.updateClaim(p, c)
	}
	for _, c := range m.Conditions {
		n.list.setCondition(p, c)
	}

	n.reloadOutdated(p, m)
	n.receiveRecords(p.follower.stream, m.Records)
	if m.Uploaded {
		p.follower.noteUploaded()
	}
	if m.Synced != nil {
		p.follower.noteSynced(*m.Synced)
	}
	p.follower.noteStoppedLast(m.StoppedLastAt)
	n.resumption.receive(m, p.follower.uploaded, n.clock.now)
	n.queue.addAll(p, m)
	for _, number := range m.Confirm {
		n.noteStored(number, p)
	}
}

// mayHaveLeft handles a peer that a node of another group has named. The peer may have joined that
// group, even in a netsplit too short to be noticed here, so the coordinator waits for its claims.
//
// A repetition does not revive a peer that is gone. Each time-out asks for new Hellos, so a dead peer
// would return for as long as they name it, and the groups could not merge.
func (n *Node) mayHaveLeft(p *peer, isRepetition bool) {
	switch {
	case p.presence == gone && !isRepetition:
		n.members.setPresence(p, rumored, n.clock.now)
	case p.follower.claimsKnown && p.follower.isConnected() && p.group == n.groups.own():
		n.askForClaims(p)
	}
}

// askAllForClaims makes all nodes that follow this one send their claims again.
func (n *Node) askAllForClaims() {
	for _, p := range n.members.peers {
		if p.follower.isConnected() {
			n.askForClaims(p)
		}
	}
}

func (n *Node) askForClaims(p *peer) {
	if !p.contact.slow { // the patience with a slow peer must not start again
		p.contact.resetAnswerTimer(n.clock.now)
	}
	p.follower.expectHello()
	n.send(p.follower.stream, Message{Again: true})
}
