// Package leasing implements the lease protocol for clusters that share a server, such as PostgreSQL or etcd.
// It needs only a compare-and-swap on single records and a watch that reports changes in order.
//
// Each node renews one record, its session. Each id (the name of a lease) has a record that names the session
// of its holder. Any node may expire a session that it has not seen renewed for one TTL, which frees the ids
// of that session. A node acts only on what its watch reports, never on the reply to a write.
//
// A [Node] is a state machine without goroutines, clocks or I/O. Its driver, package store, passes events to
// it, calls [Node.Ready], and carries out the result. Start reading at Node.Ready and Node.decide. A method
// that applies a rule and returns an [Instant] returns when it must run again if no event arrives first.
//
// docs/design/server-protocol.md states the rules and explains why they are safe. Comments cite the rules by
// name, as in "rule Expire".
//
// # Terms
//
//   - child: the user's work, which may run only while its node holds the lease.
//   - claim: one call of [Node.Acquire]. It waits for a lease and then holds it.
//   - token: the fencing token of a lease. It grows with each change of holder.
//   - heir: the waiting node that an id's record names as the next holder.
//   - named session: a session that some id's record names as holder or heir.
//   - confirmed write: a write that this node's own watch has reported.
//   - snapshot: a report of all records, with which each watch begins.
//   - turn: a short delay, different on each node, that avoids conflicts when several nodes could make the
//     same write.
//   - pause: a period in which no lease begins, so that holders can restore lost records.
//   - roll call: a pause after the server may have lost writes. It ends early once every node has answered
//     that its records are intact.
//   - ride out: to keep leases during an outage without confirmed renewals. This is opt-in.
//   - crowd: a cluster of more than 30 nodes. Its nodes rest, which means that they renew rarely, while they
//     are neither holder nor heir.
//   - move: a request that the holder release an id to its heir. It comes from an operator or from placement.
//   - placement: the policy that ranks the nodes for an id (package placement). It includes spreading, which
//     balances the number of ids per node.
//   - status: the report of [Node.Inspect], as "highlander status" prints it.
//
// # States of a claim
//
//	Acquire
//	   |
//	   v
//	waiting    becomes the heir, or takes a free id (rules Heir and Take)
//	   |
//	   | Ready.Granted (rule Begin)
//	   v
//	holding ---- Ready.Lost ----> stopping
//	   |                             |
//	   | Release                     | Release
//	   v                             |
//	releasing <----------------------+
//	   |
//	   | Ready.Released: the record no longer shows the lease (rule Release)
//	   v
//	 done
//
// # Parts
//
// The state is divided into parts. Any code may read a part's fields, but only the part's methods change
// them, and no part refers to the Node. Each claim, and the idClaims within each idState, count as part of
// the claimTable.
//
//   - ownSession: the key of this node's session, and the content of its renewals
//   - validity: when this node's leases end
//   - pace: how often to renew, and when to retry a write
//   - recovery: when the last outage ended, and how long other nodes may need to reconnect
//   - watch: when to restart a silent watch
//   - sessionTable: all known sessions, and totals such as the longest TTL and the size of the cluster
//   - provedDeaths: the other nodes on this host that are proved to be dead
//   - idTable: an idState for each known id, with its checkpoints
//   - pause: until when no lease may begin, and the current rollCall
//   - claimTable: each claim, from Acquire to the confirmed release
//   - spreading: when to run the next round of spreading
//   - agenda: which ids need a decision, and when
//
// Four more types contain rules but keep no state. Node builds them for a single decision:
//
//   - holding: what to write to take, keep and release an id
//   - contender: when to become the heir of an id, or to take the id
//   - reaper: when to expire and delete other sessions
//   - liveness: which nodes status shows as alive
//
// The methods of Node, in node*.go, route events and set the order in which the parts act.
package leasing

import (
	"cmp"
	"time"
)

// Config describes a node.
type Config struct {
	Name          string        // the node's name, as highlander.Cluster.Node returns it
	Key           string        // unique to this node; the keys of its sessions are built from it
	TTL           time.Duration // how long its session lasts without a renewal
	RenewInterval time.Duration // time between a holder's renewals; DefaultRenewInterval if zero
	RideOut       time.Duration // how long leases may last without a confirmed renewal; zero disables rule Ride out
	CrowdSize     int           // cluster size above which nodes rest; DefaultCrowdSize if zero; only tests set it
}

// Node is the protocol state of one process. It passes each event to the parts that the event concerns, and
// collects their decisions in a [Ready]. It is not safe for concurrent use.
type Node struct {
	clock
	config    Config
	startedAt time.Time // the wall-clock time at which this node was created
	closing   bool

	// This node's session, and its connection to the server.
	own      ownSession
	validity validity
	pace     pace
	recovery recovery
	watch    watch

	// This node's view of the cluster.
	sessions   sessionTable
	deaths     provedDeaths
	ids        idTable
	pause      pause
	tokenFloor uint64 // every new lease must get a token above this value, which never decreases

	// The requests of this node's callers.
	claims        claimTable
	spreading     spreading
	lastOperation OperationID

	// Pending decisions, and the output for the next call of Ready.
	agenda agenda
	ready  Ready
}

// New returns a node that knows no records yet.
func New(config Config, now Instant, timeOfDay time.Time) *Node {
	config.RenewInterval = cmp.Or(config.RenewInterval, DefaultRenewInterval(config.TTL))
	config.CrowdSize = cmp.Or(config.CrowdSize, DefaultCrowdSize)
	return &Node{
		clock:     clock{now: now, zero: timeOfDay.Add(-now.Sub(0))},
		config:    config,
		startedAt: timeOfDay,
		own:       ownSession{config: config},
		validity:  validity{ttl: config.TTL, rideOut: config.RideOut},
		pace:      pace{ttl: config.TTL, holderInterval: config.RenewInterval},
		recovery:  recovery{ttl: config.TTL},
		watch:     newWatch(config.TTL, now),
		sessions:  newSessionTable(config),
		deaths:    provedDeaths{},
		ids:       idTable{},
		pause:     pause{ownKey: config.Key},
		claims:    newClaimTable(config.Name),
		spreading: newSpreading(config.Name, config.TTL),
	}
}

// Advance sets the node's current time. Call it before every other input, and before Ready.
func (n *Node) Advance(now Instant) { n.now = now }

// Close starts to release all leases and to end the session. Ready.Closed reports completion. The caller must
// have stopped all children.
func (n *Node) Close() {
	n.closing = true
	for _, id := range n.ids {
		id.dropWaiting()
		n.endLease(id)
	}
	n.agenda.markAll(n.ids)
}

// Ready applies the rules to everything that has changed or become due since the last call, and returns the
// work for the driver.
func (n *Node) Ready() Ready {
	next := n.finishRollCall()

	if n.watch.synced && n.HasSession() {
		next = min(next, n.rideOut())
		n.replaceOwnSession()
		n.forgetDeletedSessions()
		if n.sessions.takeTurnsChanged(n.IsResting()) {
			n.agenda.markScheduled()
		}
		next = min(next, n.answerForDead(), n.reapSessions(), n.decideIDs())
		next = min(next, n.spread())
		next = min(next, n.writeOwnSession()) // runs last, because a lease granted above shortens the renewal interval
	} else {
		n.forgetDeletedSessions()
		n.ready.Closed = n.closing
	}
	next = min(next, n.checkWatch())

	ready := n.ready
	ready.LeasesEnd = n.claims.sharedEnd
	ready.Next = next
	n.ready = Ready{}
	return ready
}

// write queues a compare-and-swap that replaces the record s with r. It does nothing before the instant at,
// or while an earlier write of the record awaits confirmation. next is when the caller should try again.
func (n *Node) write(s *stored, at Instant, r Record) (next Instant, written bool) {
	if s.isBeingWritten(n.now) {
		return s.retryAt, false
	}
	if n.now < at {
		return at, false
	}

	s.noteWrite(n.now.Add(n.pace.repeatInterval(n.renewsAsHolder())))
	r.key = s.key
	r.revision = s.revision
	n.ready.Writes = append(n.ready.Writes, r)
	return s.retryAt, true
}

// writeSession queues a write of a session's record, unless an earlier write awaits confirmation. It returns
// when the write may be retried.
func (n *Node) writeSession(s *session, value sessionValue) Instant {
	next, _ := n.write(&s.stored, n.now, Record{session: value})
	return next
}

// writeID queues the write that a plan asks for, if that write is due. It returns when the id needs its next
// decision.
func (n *Node) writeID(id *idState, p plan) Instant {
	if p.at == Never {
		return p.recheckAt
	}
	id.fillIn(&p.value, n.clock)
	next, written := n.write(&id.stored, p.at, Record{id: p.value})
	if written {
		id.noteSent(&p.value)
	}
	return min(next, p.recheckAt)
}
