package coordinator

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

// Peer describes a node to the other nodes.
type Peer struct {
	Name string // unique for each start of a process
	Born int64  // when the node started, in nanoseconds since 1970 on its own wall clock; see members.elect
	Addr string // host:port

	// The remaining fields were added in later releases. A field is zero if the described node, or a node
	// that has relayed this Peer, runs a release without the field.
	Release  string
	Patience time.Duration // how long other nodes wait for the node when it is slow
	Quorum   int           // how many hosts the node must reach to keep its leases

	// These identify the node's state folder, and are empty if it has no folder.
	Folder     FolderIDs `json:",omitempty"`
	FolderPath string    `json:",omitempty"` // only for display; may be shortened

	// HostID is the same for all nodes on a host that share a range of ports, and may change when the host
	// reboots. It is empty if the node is configured with a single port.
	HostID string `json:",omitempty"`
}

func byAge(p, q Peer) int {
	return cmp.Or(cmp.Compare(p.Born, q.Born), strings.Compare(p.Name, q.Name))
}

// Claim says that a node waits for an id or holds its lease. The coordinator also uses a Claim to send the
// node a decision: a new token, a request to move, or the loss of the lease.
type Claim struct {
	Number uint64 // unique among the claims of a node
	ID     string
	Meta   string
	Since  int64  // when the node began to wait, in cluster time
	Token  uint64 // the fencing token of the lease; zero while the node waits
	Won    int64  // when the node got the lease, in cluster time
	Over   bool   // the claim has ended: the node has released it, or has lost the lease
	Move   bool   // from the coordinator: release the lease soon, so that another node gets it

	// Added in release 0.2. Older nodes neither send nor read these fields.
	Placement highlander.Placement
	Condition highlander.Condition

	// Added in release 0.3.
	Pinned bool // placement must not move the lease now
	Placed bool // set only with Move: the rebalancer has requested the move, not an operator

	// Added in release 0.4.
	StopWithin time.Duration // how long the child may take to stop; see highlander.AcquireOptions

	// Added in release 0.5.
	WasForgotten bool // from the coordinator: this is the id's first lease since Node.Forget

	// These fields are not sent. Only the node that made the claim uses them.
	askedToMove bool // the node has accepted a request to release the lease
	withheld    bool // the claim is not sent to the coordinator until its node reaches the quorum
}

// Message is sent on a stream between a node and its coordinator.
type Message struct {
	Clock int64  // the cluster time on the sender's clock
	Hello *Hello // to the coordinator: in the first message of a stream, and in the answer to Again

	// From a follower, Claims carries all its claims if Hello is set, and otherwise only new or released
	// claims. From the coordinator, it carries decisions: new tokens, requests to move, and lost leases.
	Claims []Claim

	Peers []Peer // other nodes that the sender knows of
	Again bool   // from the coordinator: send a new Hello with all claims
	Group string // from the coordinator, once it knows all claims: the receiver joins the group with this name

	// Added in release 0.2. A node of release 0.1 ignores these fields. It also treats every element of
	// Claims from the coordinator as a decision, so Claims must not be used for anything else.
	Extended   bool      // the sender's release is 0.2 or later; the driver's heartbeat messages omit it
	Records    []Record  // in both directions
	Conditions []Claim   // to the coordinator: updates of claims; only Number, Condition and Pinned are set
	Uploaded   bool      // the sender has sent all checkpoints that the receiver needs
	Requests   []Request // to the coordinator
	Confirm    []uint64  // the numbers of the saves in Records; a follower echoes them once it has stored the saves
	Replies    []Reply   // from the coordinator
	Notes      []Note    // from the coordinator

	// Added in release 0.3. A scheduled job has a second checkpoint besides the id's main checkpoint. Its
	// requests need a separate field, because a coordinator of release 0.2 would apply every element of
	// Requests to the main checkpoint (rule Job record).
	ServesJobs  bool      // from the coordinator, in its answer to a Hello: it understands JobRequests
	JobRequests []Request // to the coordinator

	// Added in release 0.4.
	Awaited       []FolderRef // sent with Uploaded: the state folders that the sender is waiting for
	StoppedLastAt int64       // sent with Uploaded: see follower.stoppedLastAt
	Resumed       bool        // the sender's cluster already serves loads and saves, and waits for no state folder
	Hint          *Hint       // to the coordinator: with a Hello, and whenever the hint changes

	// Added in release 0.5.
	Synced *SyncMark // sent with Uploaded: the mark that the sender found in its state folder when it started

	// Added in release 0.6, and sent only by nodes with a quorum.
	Contacts *Contacts // a follower sends it with each Hello; the coordinator sends it with Group, and periodically
	Ended    []string  // from the coordinator: the nodes whose processes are proved to have ended
}

// Contacts reports when the sender was last in contact with other nodes. From these reports, the coordinator
// computes the time by which the leases of a timed-out node must have lapsed: see outsiders.
type Contacts struct {
	Nodes         []Contact
	CompleteSince int64 // see outsiders.completeSince; in cluster time, or zero if the sender knows no such time
}

// Contact is the last sign of life from one node.
type Contact struct {
	Name, Addr string
	At         int64 // in cluster time
	Missing    bool  // the node is an outsider: some node on the sender's side of a netsplit has timed it out
	HasLapsed  bool  // the coordinator has confirmed that the node's leases have lapsed
}

// find returns the Contact for the named node, or the zero Contact. r may be nil.
func (r *Contacts) find(name string) Contact {
	if r != nil {
		if i := slices.IndexFunc(r.Nodes, func(c Contact) bool { return c.Name == name }); i >= 0 {
			return r.Nodes[i]
		}
	}
	return Contact{}
}

// Hello introduces a node to its coordinator. The Message that carries it contains all of the node's claims.
type Hello struct {
	From  Peer
	Group string // the name of the sender's coordinator so far; empty if the sender is new or has stalled
}

// Hint carries highlander.Member.Hint, a text that a node publishes about itself for `highlander status`.
// Only the coordinator stores the hints of other nodes. Hint is a struct because gob would not transmit a
// pointer to an empty string.
type Hint struct{ Text string }

// Note is a short text that the coordinator forwards to the holder of a lease. Users send such texts through
// highlander.MessageSender.
type Note struct {
	Claim uint64
	Text  string
	Nonce uint32 // stays the same when the sender retries, so that duplicates can be recognized
}

// Request is a Load or a Save that a holder sends to the coordinator. The holder may send it more than once.
type Request struct {
	Seq   uint64 // increases with each new request of the node
	Claim uint64
	Token uint64 // the token of the lease, as known to its holder
	Save  bool
	slot  hooks.Slot // not sent; implied by whether the request is in Message.Requests or Message.JobRequests
	Data  []byte
}

// Reply tells a holder that its Request has succeeded.
type Reply struct {
	Seq        uint64
	Claim      uint64
	Checkpoint Checkpoint // the loaded checkpoint; after a save, only Token and Seq are set
}

// generation says which features of the protocol the other end of a stream supports.
type generation int

const (
	unknownGeneration generation = iota // not known before the Hello or its answer arrives
	basic                               // release 0.1: only claims and moves
	extended                            // release 0.2 or later: also records, requests and notes
)

func generationOf(m Message) generation {
	if m.Extended {
		return extended
	}
	return basic
}
