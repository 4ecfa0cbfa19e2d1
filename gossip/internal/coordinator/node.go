package coordinator

import "time"

const (
	// TickEvery is the longest time between two calls of Advance and Ready.
	TickEvery = 100 * time.Millisecond

	// PeerTimeout is how long a node that memberlist reports alive may take to answer. All
	// other nodes have a quarter of PeerTimeout.
	PeerTimeout = 4 * time.Second

	// maxRoundDelay is how long a busy node may put off a round.
	maxRoundDelay = 3 * TickEvery
)

// Stream is this node's number for a connection with another node.
type Stream uint64

// Node is the protocol state of one process. The package comment describes its parts.
type Node struct {
	clock clock

	// The other nodes.
	members   members
	detector  detector
	groups    groups
	absences  absences
	quorum    quorum
	outsiders outsiders

	// This node as a holder or standby.
	upstream upstream
	claims   ownClaims
	requests ownRequests

	// This node as the coordinator.
	followers     followers
	list          list
	rebalancer    rebalancer
	queue         requestQueue
	confirmations confirmations

	// The records.
	table      *table
	history    history
	folder     *folder // nil without a state folder
	resumption resumption

	outbox     outbox
	ready      Ready         // the next Ready, except for the messages in outbox
	lastStream Stream        // the newest stream, whether dialed or accepted
	roundAt    time.Duration // when the next round is due
}

// New returns a node that knows no other node. now is the time at which self was born, on
// a clock that goes on while the machine is suspended.
func New(self Peer, now, peerTimeout time.Duration) *Node {
	members, table := newMembers(self, now), newTable()
	n := &Node{
		clock:         clock{now: now, offset: self.Born - int64(now)},
		members:       members,
		detector:      newDetector(peerTimeout, self.Patience),
		groups:        groups{self: members.self},
		absences:      newAbsences(peerTimeout),
		quorum:        newQuorum(self.Quorum, peerTimeout),
		outsiders:     newOutsiders(peerTimeout),
		claims:        newOwnClaims(),
		requests:      newOwnRequests(),
		followers:     newFollowers(),
		list:          newList(),
		rebalancer:    newRebalancer(),
		confirmations: newConfirmations(),
		table:         table,
		history:       newHistory(table),
		resumption:    newResumption(),
		outbox:        newOutbox(),
	}
	n.followers.attachSelf(members.self)
	return n
}

// Clock returns the time of the cluster, in nanoseconds since 1970.
func (n *Node) Clock() int64 { return n.clock.cluster() }

// Advance sets the time. Call it before every other input.
func (n *Node) Advance(now time.Duration) { n.clock.advance(now) }

// Ready returns what the driver has to do now.
func (n *Node) Ready() Ready {
	// Find out which nodes are present, before any decision depends on that.
	n.checkPeers()
	n.absences.update(&n.members, n.clock.now)
	n.outsiders.expire(n.clock.now)
	n.checkQuorum()
	n.followOldest()

	if n.members.isCoordinator() {
		n.decide()
		n.serveRequests()
	}

	// Replicate and write last, to include the records that the decisions have changed.
	n.round()
	n.writeFolder()

	r := n.ready
	r.Send = n.outbox.take()
	n.ready = Ready{}
	return r
}

// round does the background work, once a tick. It is postponed if this turn has other output, which
// may be part of a hand-over.
func (n *Node) round() {
	busy := len(n.outbox.sends) > 0 || len(n.ready.Granted) > 0
	if n.clock.now < n.roundAt || busy && n.clock.now < n.roundAt+maxRoundDelay {
		return
	}
	n.roundAt = n.clock.now + TickEvery - 10*time.Millisecond // a tick may come a little early

	if n.hasCompleteList() {
		n.updateRecords()
		n.retryConfirmations()
		n.rebalance()
	}
	n.sendRecords()
	n.table.evict(n.list.has)
	n.table.compact()
	if n.folder != nil {
		n.folder.checkMark(n.syncMark())
	}
}

// send adds the fields that every message has, and queues the message for the next Ready.
func (n *Node) send(s Stream, m Message) {
	m.Clock = n.Clock()
	m.Extended = true
	m.Resumed = n.resumption.done
	n.outbox.add(s, m)
}

func (n *Node) sendToFollowers(m Message) {
	for _, p := range n.members.peers {
		if p.follower.isConnected() {
			n.send(p.follower.stream, m)
		}
	}
}

// close has the driver close a stream, unless s is zero.
func (n *Node) close(s Stream) {
	if s != 0 {
		n.ready.Close = append(n.ready.Close, s)
	}
}
