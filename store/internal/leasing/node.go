// Package leasing is the lease protocol on a server. Each node renews one record, its session,
// and each id has a record that names the session of its holder. Any node may expire a session
// that it has not seen renewed for one TTL.
//
// A Node is a state machine without goroutines, clocks and I/O. Its driver, package store,
// reports events to it, calls Ready, and does what Ready returns. docs/design/server-protocol.md
// explains the rules and why they are safe.
//
// # Parts
//
// The state is divided into parts. Any code may read a part's fields, but only its methods change
// them, and no part refers to the Node. The claimTable includes each claim, and the idClaims that are
// kept within each idState.
//
//   - ownSession: the key of this node's session, and the content of its renewals
//   - validity: when the leases end, also while the node rides out an outage
//   - pace: how often to renew and to repeat a write
//   - recovery: when the last outage ended, and how long other nodes may need to return
//   - watch: when to replace a silent watch
//   - sessionTable: each session, their census, the longest TTL, and the crowd in which standbys rest
//   - provedDeaths: the deaths that this host has proved
//   - idTable: each idState, with its checkpoints
//   - pause: when no lease may begin, and the rollCall
//   - claimTable: each claim, from Acquire to the confirmed release
//   - spreading: when to run a round, which evens out the ids
//   - agenda: which ids need a decision
//
// Four more types have rules, and no state of their own. Node makes one for a decision, from the
// values that its rules depend on:
//
//   - holding: what to write to take, keep and release an id
//   - contender: when to become the heir of an id, or to take it
//   - reaper: when to expire and delete other sessions
//   - liveness: which nodes a report shows as alive
//
// The methods of Node, in node*.go, route events and set the order in which the parts act. Start
// reading at Node.Ready and Node.decide.
package leasing

import (
	"cmp"
	"time"
)

// Config describes a node.
type Config struct {
	Name          string        // highlander.Cluster.Node
	Key           string        // unique word with which the keys of its sessions begin
	TTL           time.Duration // of its sessions
	RenewInterval time.Duration // DefaultRenewInterval if zero
	RideOut       time.Duration // how long its leases outlast an outage; zero for as long as the TTL allows
	CrowdSize     int           // DefaultCrowdSize if zero; only tests change it
}

// Node is the protocol state of one process. It passes each event to the parts that it concerns, and
// collects their decisions in a Ready.
type Node struct {
	clock
	config    Config
	startedAt time.Time // of this node, by the time of day
	closing   bool

	// The session of this node, and its connection.
	own      ownSession
	validity validity
	pace     pace
	recovery recovery
	watch    watch

	// What it knows of the cluster.
	sessions   sessionTable
	deaths     provedDeaths
	ids        idTable
	pause      pause
	tokenFloor uint64 // every new lease has a higher token; never falls

	// What its users want.
	claims        claimTable
	spreading     spreading
	lastOperation OperationID

	// What is to be done.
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

// Advance sets the time. Call it before every other input, and before Ready.
func (n *Node) Advance(now Instant) { n.now = now }

// Close releases all leases and ends the session. The caller has stopped all children.
func (n *Node) Close() {
	n.closing = true
	for _, id := range n.ids {
		id.dropWaiting()
		n.endLease(id)
	}
	n.agenda.markAll(n.ids)
}

// Ready applies the rules to whatever has changed or fallen due, and returns what to do.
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
		next = min(next, n.writeOwnSession()) // last: a new lease makes a renewal due sooner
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

// write replaces the stored record by r, but not before the instant at, nor while the last
// write may still be reported. It returns when to decide again.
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

// writeSession writes a session now, and returns when to decide again.
func (n *Node) writeSession(s *session, value sessionValue) Instant {
	next, _ := n.write(&s.stored, n.now, Record{session: value})
	return next
}

// writeID carries out a plan for an id, and returns when to decide again.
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
