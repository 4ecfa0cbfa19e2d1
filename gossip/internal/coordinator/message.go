package coordinator

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

// Peer is a node as the others know it.
type Peer struct {
	Name string // unique for each start of a process
	Born int64  // in nanoseconds since 1970, by its own clock; the oldest node is the coordinator
	Addr string // host:port

	// These are zero if the node does not announce them, or if a node that does not know these
	// fields has passed the Peer on.
	Release  string
	Patience time.Duration // how long others wait for the node when it is slow
	Quorum   int           // how many hosts it must reach to keep its leases

	// Of its state folder; empty if it has none, or as above.
	Folder     FolderIDs `json:",omitempty"`
	FolderPath string    `json:",omitempty"` // for people; it may be shortened

	// HostID is the same for all nodes that share a range of ports, until their host reboots. It is
	// empty if the node has a port of its own, or as above.
	HostID string `json:",omitempty"`
}

func byAge(p, q Peer) int {
	return cmp.Or(cmp.Compare(p.Born, q.Born), strings.Compare(p.Name, q.Name))
}

// Claim says that a node waits for an id or has its lease.
type Claim struct {
	Number uint64 // unique among the claims of a node
	ID     string
	Meta   string
	Since  int64  // when the node began to wait, by the clock of the cluster
	Token  uint64 // fencing token of the lease; zero: the node still waits
	Won    int64  // when it got the lease, by the clock of the cluster
	Over   bool   // the claim has ended: the lease was released or lost
	Move   bool   // from the coordinator: the node should release the lease soon

	// A node of the first release neither sends nor reads these.
	Placement highlander.Placement
	Condition highlander.Condition

	// Nor does a node of release 0.2 know these.
	Pinned bool // placement must not move the lease now
	Placed bool // with Move: placement asks for it, not an operator

	// Nor does a node of release 0.3 know this.
	StopWithin time.Duration // highlander.AcquireOptions.StopWithin

	// Nor does a node of release 0.4 know this.
	WasForgotten bool // from the coordinator: this is the first lease since the id was forgotten

	// Only on the claim's own node.
	askedToMove bool
	withheld    bool // the coordinator has not been told of it
}

// Message is sent on a stream between a node and its coordinator.
type Message struct {
	Clock  int64   // the cluster's time, as the sender knows it
	Hello  *Hello  // to the coordinator: the first message, and the answer to Again
	Claims []Claim // to the coordinator: all with a Hello, then each change; from the coordinator: new tokens and lost leases
	Peers  []Peer  // nodes that the sender knows to be there
	Again  bool    // from the coordinator: say Hello again
	Group  string  // from the coordinator: its name, once all nodes have sent their claims

	// A node of the first release ignores the rest. It takes any of Claims from the coordinator for
	// a decision, so nothing else may travel there.
	Extended   bool      // the sender knows these fields; not set in a heartbeat
	Records    []Record  // in both directions
	Conditions []Claim   // to the coordinator: only Number, Condition and Pinned
	Uploaded   bool      // the sender has sent all checkpoints that the other end needs
	Requests   []Request // to the coordinator
	Confirm    []uint64  // from the coordinator with Records, and back once they are stored
	Replies    []Reply   // from the coordinator
	Notes      []Note    // from the coordinator

	// A node of release 0.2 ignores the rest. It would apply any of Requests to the main checkpoint,
	// so those for a job's checkpoint have their own field.
	ServesJobs  bool      // from the coordinator, in the answer to a Hello: it reads JobRequests
	JobRequests []Request // to the coordinator

	// A node of release 0.3 ignores these.
	Awaited       []FolderRef // with Uploaded: the folders that the sender waits for
	StoppedLastAt int64       // with Uploaded: peer.follower.stoppedLastAt of the sender
	Resumed       bool        // the cluster uses its checkpoints, so no folder is waited for
	Hint          *Hint       // to the coordinator: with a Hello, then each change

	// A node of release 0.4 ignores this.
	Synced *SyncMark // with Uploaded: peer.follower.synced of the sender

	// A node of release 0.5 ignores these. They are only sent with a quorum.
	Contacts *Contacts // with a Hello, with Group, and alone from the coordinator
	Ended    []string  // from the coordinator: nodes whose end is proved
}

// Contacts is what a node knows about the nodes that may hold leases: see outsiders.
type Contacts struct {
	Nodes         []Contact
	CompleteSince int64 // outsiders.completeSince, by the clock of the cluster; zero for never
}

// Contact is the last sign of life of a node.
type Contact struct {
	Name, Addr string
	At         int64 // by the clock of the cluster
	Missing    bool  // the node is an outsider for the sender
	HasLapsed  bool  // outsider.hasLapsed
}

// find returns the contact with a node, or the zero Contact. r may be nil.
func (r *Contacts) find(name string) Contact {
	if r != nil {
		if i := slices.IndexFunc(r.Nodes, func(c Contact) bool { return c.Name == name }); i >= 0 {
			return r.Nodes[i]
		}
	}
	return Contact{}
}

// Hello introduces a node to its coordinator.
type Hello struct {
	From  Peer
	Group string // the coordinator whose list the sender was on last; empty: the sender is new or was frozen
}

// Hint is a highlander.Member.Hint on its way to the coordinator, which alone keeps those of other
// nodes. It is a struct because gob would not transmit a pointer to an empty string.
type Hint struct{ Text string }

// Note is a message of highlander.MessageSender on its way to a lease.
type Note struct {
	Claim uint64
	Text  string
	Nonce uint32 // the same if the sender has repeated its request
}

// Request is a Load or a Save on its way to the coordinator. It may be repeated.
type Request struct {
	Seq   uint64 // grows with each request of a node
	Claim uint64
	Token uint64 // of the lease, as its holder knows it
	Save  bool
	slot  hooks.Slot // not sent: the field of the Message implies it
	Data  []byte
}

// Reply says that a request has succeeded.
type Reply struct {
	Seq        uint64
	Claim      uint64
	Checkpoint Checkpoint // that was loaded; without Data after a save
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
