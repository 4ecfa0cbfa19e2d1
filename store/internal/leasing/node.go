// Package leasing is the lease protocol on a server. Each node renews one record, its session,
// and each id has a record that names the session of its holder. Any node may expire a session
// that it has not seen renewed for one TTL.
//
// A Node is a state machine without goroutines, clocks and I/O. Its driver, package store,
// reports events to it, calls Ready, and does what Ready returns. docs/design/server-protocol.md explains the
// rules and why they are safe.
package leasing

import (
	"cmp"
	"time"

	"highlander"
)

// Config describes a node.
type Config struct {
	Name          string        // highlander.Cluster.Node
	Key           string        // unique word with which the keys of its sessions begin
	TTL           time.Duration // of its sessions
	RenewInterval time.Duration // DefaultRenewInterval if zero
	RideOut       time.Duration // how long its leases outlast an outage; zero for as long as the TTL allows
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

// Ready is what the driver has to do. It applies Updated and Lost before LeasesEnd, which must
// not extend those leases, and Granted after it.
type Ready struct {
	Writes []Record // write each, if the stored one has its revision

	Updated   []Lease   // leases whose token or end has changed
	Lost      []Loss    // leases whose child must stop
	LeasesEnd Instant   // the end of every lease that has none of its own
	Granted   []Lease   // new leases
	Moved     []ClaimID // leases whose holder is asked to release them
	Released  []ClaimID // claims that are over, and that no record shows as the holder any more
	Messages  []Message
	Completed []Completion // results of Save and Load

	Renewed    bool     // the watch has reported a renewal of this node
	Expired    []Expiry // sessions of other nodes that this node has ended
	Paused     []Pause
	Resumed    bool // the pause for all ids is over
	Unreadable []Unreadable

	// PeersChanged says that Peers may have changed, or that this node has begun a session.
	PeersChanged bool

	// WatchTimedOut is not zero if the watch has been silent for so long. Start a new one.
	WatchTimedOut time.Duration

	Closed bool    // Close has completed
	Next   Instant // call Ready again then, if nothing happens before
}

// Lease is the state of a claim that holds its id.
type Lease struct {
	Claim ClaimID
	Token uint64
	End   Instant // zero while the lease is renewed with the session: see Ready.LeasesEnd

	Failure      *highlander.Failure // of a new lease: what it inherits
	WasForgotten bool                // of a new lease: it is the first since the id was forgotten
}

// Loss tells a holder to stop.
type Loss struct {
	Claim    ClaimID
	End      Instant // from then on, another child may run
	Conflict bool    // another node holds the id already
}

// Expiry describes the end of another node's session, for the log.
type Expiry struct {
	Node      string
	Dead      bool // its death was proved
	SilentFor time.Duration
}

// Pause describes a time in which no lease begins, for the log.
type Pause struct {
	ID    string  // its record was deleted or set back; "" for all ids, as the server may have lost writes
	Until Instant // at the latest
}

// Unreadable describes a record that this node cannot parse, for the log.
type Unreadable struct {
	Key     string
	Release string // of the node that wrote it, if known
	Err     error
}

// New returns a node that knows no records yet.
func New(config Config, now Instant, timeOfDay time.Time) *Node {
	config.RenewInterval = cmp.Or(config.RenewInterval, DefaultRenewInterval(config.TTL))
	return &Node{
		clock:     clock{now: now, zero: timeOfDay.Add(-now.Sub(0))},
		config:    config,
		startedAt: timeOfDay,
		own:       ownSession{config: config},
		validity:  validity{ttl: config.TTL, rideOut: config.RideOut},
		pace:      pace{ttl: config.TTL, holderInterval: config.RenewInterval},
		recovery:  recovery{ttl: config.TTL},
		watch:     newWatch(config.TTL, now),
		sessions:  newSessionTable(config.Name, config.TTL),
		deaths:    provedDeaths{},
		ids:       idTable{},
		pause:     pause{ownKey: config.Key},
		claims:    newClaimTable(config.Name),
		spreading: newSpreading(config.Name, config.TTL),
	}
}

// Advance sets the time. Call it before every other input, and before Ready.
func (n *Node) Advance(now Instant) { n.now = now }

// HasSession reports whether Acquire or SetHint was ever called. Until then the node writes nothing.
func (n *Node) HasSession() bool { return n.own.current != nil }

// IsHolding reports whether a child runs on this node that has to stop unless the session is renewed.
func (n *Node) IsHolding() bool { return n.claims.isHolding() }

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

	if n.watch.synced && n.own.current != nil {
		next = min(next, n.rideOut())
		n.replaceOwnSession()
		n.forgetDeletedSessions()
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

// clock is the current time on both of a node's scales. Leases are timed in instants. The time of day
// is for what is stored or shown.
type clock struct {
	now  Instant
	zero time.Time // the time of day at Instant 0
}

// timeOfDay returns what is stored as the time of a change.
func (c clock) timeOfDay() time.Time { return c.timeOfDayAt(c.now) }

func (c clock) timeOfDayAt(t Instant) time.Time {
	return c.zero.Add(t.Sub(0)).UTC().Truncate(time.Millisecond)
}
