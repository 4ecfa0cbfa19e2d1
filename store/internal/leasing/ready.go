package leasing

import (
	"time"

	"highlander"
)

// Ready is the work that the driver must do after a call of [Node.Ready].
//
// The driver must apply Updated and Lost first, then LeasesEnd, and then Granted. Updated and Lost can give a
// lease a fixed end, and the new LeasesEnd must not extend such a lease.
type Ready struct {
	Writes []Record // records to compare and swap: each is written only if the stored revision matches

	Updated   []Lease   // leases whose token or end has changed
	Lost      []Loss    // leases whose child must stop
	LeasesEnd Instant   // the end of all leases that are renewed with the session
	Granted   []Lease   // new leases
	Moved     []ClaimID // leases whose holder is asked to release them
	Released  []ClaimID // claims whose release is confirmed: the id's record no longer shows the lease
	Messages  []Message
	Completed []Completion // results of Save and Load

	Renewed    bool     // the watch has reported a renewal by this node, or by any node if this node rests
	Expired    []Expiry // sessions of other nodes that this node has ended
	Paused     []Pause
	Resumed    bool // this node's roll call has ended
	Unreadable []Unreadable

	// PeersChanged is true if TakePeerChanges may have new results, or if this node has begun a session.
	PeersChanged bool

	// WatchTimedOut, if not zero, is the timeout that the watch has exceeded. The driver must restart the
	// watch.
	WatchTimedOut time.Duration

	Closed bool    // Close has completed
	Next   Instant // when to call Node.Ready again, unless an event arrives first
}

// Lease describes a new or changed lease to the driver.
type Lease struct {
	Claim ClaimID
	Token uint64
	End   Instant // the lease's fixed end; zero if Ready.LeasesEnd applies

	Failure      *highlander.Failure // only in Ready.Granted: the last failure recorded for the id, if any
	WasForgotten bool                // only in Ready.Granted: the first lease since an operator retired the id
}

// Loss reports that a lease is lost, so its child must stop.
type Loss struct {
	Claim    ClaimID
	End      Instant // the child must have stopped by then, because another child may start
	Conflict bool    // another node has taken the id or expired this node's session
}

// Expiry describes the end of another node's session, for the log.
type Expiry struct {
	Node      string
	Dead      bool // the node was proved dead, so the session was ended without waiting for its TTL
	SilentFor time.Duration
}

// Pause describes a period in which leases cannot begin, for the log.
type Pause struct {
	ID    string  // the id that rule Doubt has paused; "" for a roll call, which pauses all ids
	Until Instant // when the pause ends at the latest
}

// Unreadable describes a record that this node cannot parse, for the log.
type Unreadable struct {
	Key     string
	Release string // the release of the node that wrote the record, if known
	Err     error
}

// Message is a text that an operator has sent to one of this node's leases: see [Node.RequestMessage].
type Message struct {
	Claim ClaimID
	Text  string
}

// Completion is the result of a Save or Load.
type Completion struct {
	Operation OperationID
	Data      []byte // the loaded checkpoint; nil for a Save
	Err       error
}
