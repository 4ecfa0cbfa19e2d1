package leasing

import (
	"time"

	"highlander"
)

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

	Renewed    bool     // the watch has reported a renewal of this node, or of any node while this node rests
	Expired    []Expiry // sessions of other nodes that this node has ended
	Paused     []Pause
	Resumed    bool // the pause for all ids is over
	Unreadable []Unreadable

	// PeersChanged says that TakePeerChanges may have a result, or that this node has begun a session.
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

// Message is a message for a lease of this node.
type Message struct {
	Claim ClaimID
	Text  string
}

// Completion is the result of a Save or Load.
type Completion struct {
	Operation OperationID
	Data      []byte // of a Load
	Err       error
}
