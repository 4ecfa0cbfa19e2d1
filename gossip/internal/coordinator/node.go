// Package coordinator is the protocol of the embedded cluster. The oldest node is the
// coordinator. Each node tells the coordinator which ids the node has and wants; a free id
// goes to the node that placement prefers, or else to the one that has waited longest.
//
// A Node is a state machine without goroutines, clocks and sockets. Its driver
// reports events to it, calls Ready, and does what Ready returns. docs/design/embedded-protocol.md
// explains the rules.
package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"highlander"
)

const (
	// TickEvery is the longest time between two calls of Advance and Ready.
	TickEvery = 100 * time.Millisecond

	// PeerTimeout is how long a node that memberlist reports alive may take to answer. All
	// other nodes have a quarter of PeerTimeout.
	PeerTimeout = 4 * time.Second

	// forgetAfter is how long a node that is gone is remembered. Without that, a late message
	// that names it would bring it back.
	forgetAfter = time.Minute
)

// Stream is this node's number for a connection with another node.
type Stream uint64

// Node is the protocol state of one process.
type Node struct {
	self        *peer
	peers       []*peer // all known nodes, this one too, the oldest first
	coordinator *peer
	peerTimeout time.Duration
	now         time.Duration // by a clock that goes on while the machine is suspended
	offset      int64         // the cluster's time minus now; the fastest node sets it
	starvedAt   time.Duration // when this process was last starved, or woke from a stall

	// Members that this node cannot understand, with the time until which it waits for each.
	unreadable map[string]time.Duration

	// Netsplits.
	missing      []absence     // in the order in which they were given up
	smallerUntil time.Duration // this node grants nothing until then, as it is on the smaller side
	quorum       quorumState
	deferred     []*entry      // free ids whose grant has had to wait
	retriedAt    time.Duration // when retryGrants last looked at them

	// This node and its coordinator.
	claims   map[uint64]Claim
	last     uint64        // number of the newest claim
	upstream Stream        // to the coordinator; zero: there is none
	answered bool          // the coordinator has sent something on upstream
	dialed   time.Duration // when upstream was dialed
	backlog  *backlog      // nil, except right after a stall

	upstreamGeneration generation
	upstreamFeed       feed
	upstreamUploaded   bool // the coordinator has sent the checkpoints that a new node needs
	upstreamServesJobs bool // Message.ServesJobs; valid once upstreamGeneration is known

	// The coordinator's list.
	streams   map[Stream]*peer  // opened by other nodes; nil: no Hello was received yet
	ids       map[string]*entry // ids that a node wants or has
	changed   []*entry          // ids whose holder must be chosen again
	newcomers []Peer            // have said Hello since the last mergeGroups
	topToken  uint64            // the highest token so far

	// History and checkpoints.
	table       table
	roundAt     time.Duration             // when the next round is due
	uses        map[uint64]*checkpointUse // by claim number
	requestSeq  uint64                    // of the newest request
	updatedUpTo uint64                    // the coordinator has compared the table with its list up to this change
	queue       []queuedRequest
	unconfirmed map[uint64]*unconfirmedSave // by the number in Message.Confirm
	saveCount   uint64                      // the last such number
	folder      *folder                     // nil without a state folder
	resumption  resumption

	// Placement.
	rebalancer     rebalancer
	nodesChangedAt time.Duration
	deaths         []death // within placement.FlapMemory

	streamCount Stream
	ready       Ready
	sends       map[Stream]int // index in ready.Send of the last message for each stream
}

// Ready is what the driver has to do. Messages of one stream keep their order.
type Ready struct {
	Dial    []Dial
	Send    []Send
	Close   []Stream
	Check   []Peer   // nodes that may be gone: greet them, and report the answer with Heard or Ended
	Ping    []Peer   // report an answer with Answered
	Slow    []Peer   // nodes that have stopped answering, and that this node now waits for
	Granted []Claim  // leases of this node that are new or have a new token
	Lost    []Claim  // leases that this node has lost to another node
	Lapsed  []Claim  // leases whose children must stop, as this node has lost its quorum; release them afterwards
	Moved   []Claim  // leases that this node is asked to release, so that another node gets them
	Results []Result // of Load and Save
	Notes   []Note   // for leases of this node

	Write          *Write   // to the state folder
	MissingFolders []string // the state folders that Load and Save now wait for
}

// Dial is a stream to be opened. Call Closed when it ends or cannot be opened.
type Dial struct {
	Stream Stream
	To     Peer
}

// Send is a message to be sent, when the stream is open.
type Send struct {
	Stream  Stream
	Message Message
}

// New returns a node that knows no other node. now is the time at which self was born, on
// a clock that goes on while the machine is suspended.
func New(self Peer, now, peerTimeout time.Duration) *Node {
	n := &Node{
		peerTimeout: peerTimeout, now: now, offset: self.Born - int64(now), starvedAt: longAgo, unreadable: map[string]time.Duration{},
		claims: map[uint64]Claim{}, streams: map[Stream]*peer{}, ids: map[string]*entry{}, sends: map[Stream]int{},
		table: newTable(), uses: map[uint64]*checkpointUse{}, unconfirmed: map[uint64]*unconfirmedSave{},
		rebalancer:   rebalancer{surplus: map[*peer][]*entry{}},
		smallerUntil: longAgo, quorum: quorumState{reached: 1, expiries: map[uint64]time.Duration{}},
	}
	n.resumption.awaited = map[string]awaitedFolder{}
	n.self = n.peerFor(self)
	n.self.presence, n.self.claimsKnown = listed, true
	n.coordinator = n.self
	return n
}

// Clock returns the time of the cluster, in nanoseconds since 1970.
func (n *Node) Clock() int64 { return n.offset + int64(n.now) }

func (n *Node) hearClock(clock int64) { n.offset = max(n.offset, clock-int64(n.now)) }

// Advance sets the time. Call it before every other input.
func (n *Node) Advance(now time.Duration) { n.now = now }

// Acquire makes a claim and returns its number.
func (n *Node) Acquire(id, meta string) uint64 {
	return n.AcquireWith(id, highlander.AcquireOptions{Meta: meta})
}

// AcquireWith is Acquire with all options.
func (n *Node) AcquireWith(id string, opts highlander.AcquireOptions) uint64 {
	n.last++
	c := Claim{Number: n.last, ID: id, Meta: opts.Meta, Since: n.Clock(), Placement: opts.Placement, StopWithin: opts.StopWithin}
	n.withholdWithoutQuorum(&c)
	n.change(c)
	return n.last
}

// Release ends a claim.
func (n *Node) Release(number uint64) {
	c, ok := n.claims[number]
	if !ok {
		return
	}
	if n.hasLapsed(number) {
		c.Condition.Reason = cmp.Or(c.Condition.Reason, highlander.ReasonNoQuorum)
		delete(n.quorum.expiries, number)
	}
	if c.Token != 0 && n.coordinator != n.self {
		n.table.mergeQuietly(n.releaseRecord(n.self.Name, c), n.upstream)
	}
	n.failRequests(number, highlander.ErrLeaseLost)
	c.Over = true
	n.change(c)
}

func (n *Node) change(c Claim) {
	if n.claims[c.Number] = c; c.Over {
		delete(n.claims, c.Number)
	}
	if c.withheld {
		return
	}
	if n.coordinator == n.self {
		n.updateClaim(n.self, c)
	} else if n.upstream != 0 {
		n.send(n.upstream, Message{Claims: []Claim{c}})
	}
}

// Coordinator returns the oldest node that is there.
func (n *Node) Coordinator() Peer { return n.coordinator.Peer }

// Upstream returns the stream to the coordinator, or zero if there is none.
func (n *Node) Upstream() Stream { return n.upstream }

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

// Accept returns the number of a stream that another node has opened.
func (n *Node) Accept() Stream {
	n.streamCount++
	n.streams[n.streamCount] = nil
	return n.streamCount
}

// Receive handles a message. It ignores messages on a stream that this node has closed.
func (n *Node) Receive(s Stream, m Message) {
	p, accepted := n.streams[s]
	if !accepted && (s != n.upstream || s == 0) {
		return
	}
	n.hearClock(m.Clock)
	for _, q := range m.Peers {
		if p := n.peerFor(q); m.Hello != nil && m.Hello.Group != "" && m.Hello.Group != n.self.group {
			n.mayHaveLeft(p)
		}
	}
	if s == n.upstream {
		n.coordinator.lastMessageAt = n.now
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

// receiveFromFollower handles a message, other than a Hello, on the stream of p.
func (n *Node) receiveFromFollower(p *peer, m Message) {
	p.heard = n.now
	p.lastMessageAt = n.now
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

// applyDecision applies what the coordinator has decided about a claim of this node.
func (n *Node) applyDecision(told Claim) {
	c, ok := n.claims[told.Number]
	if !ok {
		return // this node has released it; the coordinator will hear of that
	}
	if told.Over {
		delete(n.claims, c.Number)
		delete(n.quorum.expiries, c.Number)
		n.failRequests(c.Number, highlander.ErrConflict)
		n.ready.Lost = append(n.ready.Lost, c)
		return
	}
	if told.Move {
		n.handleMove(c, told.Placed)
		return
	}
	c.Token, c.Won = told.Token, told.Won
	n.claims[c.Number] = c
	c.Condition.Failure = told.Condition.Failure // what the lease inherits
	c.WasForgotten = told.WasForgotten
	n.ready.Granted = append(n.ready.Granted, c)
	n.lapseWithoutQuorum(c)
	n.restoreCheckpoint(c.Number)
}

// send adds a message to ready. Claims for the same stream are put into one message.
func (n *Node) send(s Stream, m Message) {
	m.Clock = n.Clock()
	m.Extended = true
	m.Resumed = n.resumption.done
	if i, ok := n.sends[s]; ok && m.hasOnlyClaims() && n.ready.Send[i].Message.hasOnlyClaims() {
		last := &n.ready.Send[i].Message
		last.Claims = append(last.Claims, m.Claims...)
		return
	}
	n.sends[s] = len(n.ready.Send)
	n.ready.Send = append(n.ready.Send, Send{s, m})
}

// hasOnlyClaims relies on the fact that only a Hello carries claims beside something else.
func (m Message) hasOnlyClaims() bool { return len(m.Claims) > 0 && m.Hello == nil }

func (n *Node) close(s Stream) { n.ready.Close = append(n.ready.Close, s) }

// disconnect closes the stream to the coordinator, which then waits for the claims of this node.
func (n *Node) disconnect() {
	if n.upstream != 0 {
		n.close(n.upstream)
	}
	n.upstream, n.backlog = 0, nil
}

// Ready returns what the driver has to do now.
func (n *Node) Ready() Ready {
	n.checkPeers()
	n.checkSide()
	n.checkQuorum()
	maps.DeleteFunc(n.unreadable, func(_ string, until time.Duration) bool { return until < n.now })
	n.followOldest()
	if n.coordinator == n.self {
		n.decide()
		n.serveRequests()
	}
	n.round()
	n.writeFolder()
	r := n.ready
	n.ready = Ready{}
	clear(n.sends)
	return r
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
	if n.coordinator != n.self && n.upstream == 0 && (n.answered || n.now-n.dialed >= TickEvery) {
		n.streamCount++
		n.upstream, n.answered, n.dialed = n.streamCount, false, n.now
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

func (n *Node) sayHello() {
	n.send(n.upstream, Message{Hello: &Hello{n.self.Peer, n.self.group}, Claims: n.allClaims(), Peers: n.possibleHolders(), Hint: &Hint{n.self.hint}})
}

// allClaims returns the claims of this node that the coordinator has to know.
func (n *Node) allClaims() []Claim {
	claims := slices.SortedFunc(maps.Values(n.claims), func(a, b Claim) int { return cmp.Compare(a.Number, b.Number) })
	return slices.DeleteFunc(claims, func(c Claim) bool { return c.withheld })
}
