package coordinator

import (
	"slices"
	"time"
)

// Both ends of a stream send each other their records in the background: first those that change,
// then all others, the newest first. So every node has all records, and any can become the
// coordinator.

const (
	// sendBudget is how much a node sends in a round, by Record.weight. The coordinator divides it
	// among its followers, but gives each at least minSendBudget.
	sendBudget    = 2000
	minSendBudget = 50

	// leaveBudget is how much a node sends when it leaves.
	leaveBudget = 10 * sendBudget

	// maxRoundDelay is how long a busy node may put off a round.
	maxRoundDelay = 3 * TickEvery
)

// feed is how far this node has sent its table on a stream.
type feed struct {
	started  bool
	sent     uint64 // later changes are still to be sent
	backfill uint64 // so are the changes up to this one, which precede the stream
}

// generation says what the other end of a stream understands.
type generation int

const (
	unknownGeneration generation = iota // it has not said so yet
	basic                               // only claims and moves
	extended                            // also records, requests and notes
)

func generationOf(m Message) generation {
	if m.Extended {
		return extended
	}
	return basic
}

// round does the background work, once a tick. It gives way to other work, as that may be a
// hand-over.
func (n *Node) round() {
	busy := len(n.ready.Send) > 0 || len(n.ready.Granted) > 0
	if n.now < n.roundAt || busy && n.now < n.roundAt+maxRoundDelay {
		return
	}
	n.roundAt = n.now + TickEvery - 10*time.Millisecond // a tick may come a little early

	if n.hasCompleteList() {
		n.closeRecords()
		n.retryConfirmations()
		n.place()
	}
	n.sendRecords()
	n.table.evict(func(id string) bool { return n.ids[id] != nil })
	n.table.compact()
}

// sendRecords sends the next records on all streams.
func (n *Node) sendRecords() {
	if n.coordinator != n.self {
		if n.upstream != 0 && n.upstreamGeneration == extended {
			n.sendFeed(n.upstream, &n.upstreamFeed, max(sendBudget/len(n.peers), minSendBudget))
		}
		return
	}

	followers := n.replicas()
	for _, p := range followers {
		n.sendFeed(p.stream, &p.feed, max(sendBudget/len(followers), minSendBudget))
	}
}

// replicas returns the followers that can take records now, the oldest first.
func (n *Node) replicas() (followers []*peer) {
	for _, p := range n.peers {
		if p.isReplica() {
			followers = append(followers, p)
		}
	}
	return followers
}

func (p *peer) isReplica() bool { return p.stream != 0 && p.generation == extended && !p.slow }

func (n *Node) sendFeed(s Stream, f *feed, budget int) {
	if !f.started {
		*f = feed{started: true, sent: n.table.seq, backfill: n.table.seq}
	}

	var records []Record
	add := func(c change) {
		if c.isCurrent() && c.row.from != s {
			records = append(records, c.row.Record)
			budget -= c.row.weight()
		}
	}
	_, changes := n.table.split(f.sent)
	for _, c := range changes {
		if budget <= 0 {
			break
		}
		add(c)
		f.sent = c.seq
	}
	changes, _ = n.table.split(f.backfill)
	for _, c := range slices.Backward(changes) {
		if budget <= 0 {
			break
		}
		add(c)
		f.backfill = c.seq - 1
	}

	if len(records) > 0 {
		n.send(s, Message{Records: records})
	}
}

// receiveRecords merges records that have arrived on a stream.
func (n *Node) receiveRecords(s Stream, records []Record) {
	for _, r := range records {
		n.table.merge(r, s)
		id, _ := parseRecordID(r.ID)
		if e := n.ids[id]; e != nil && e.holder() != nil && e.holder().Token < r.Checkpoint.Token {
			n.markChanged(e) // the holder needs a higher token
		}
	}
}

// Leave returns the last messages of a node that ends: the records that the next coordinator
// lacks. Do not use the node afterwards.
func (n *Node) Leave() []Send {
	if n.coordinator != n.self && n.upstream != 0 && n.upstreamGeneration == extended {
		n.sendFeed(n.upstream, &n.upstreamFeed, leaveBudget)
	}
	if followers := n.replicas(); n.coordinator == n.self && len(followers) > 0 {
		n.sendFeed(followers[0].stream, &followers[0].feed, leaveBudget)
	}
	return n.ready.Send
}
