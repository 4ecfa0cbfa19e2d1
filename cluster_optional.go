package highlander

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

// MemberLister is an optional interface of a [Cluster] that knows its nodes. All clusters of this
// project implement it.
type MemberLister interface {
	// Members returns the nodes that this node knows to be in the cluster, sorted by name. A
	// cluster on a server lists a node from its first call of Acquire on.
	Members(ctx context.Context) ([]Member, error)
}

// Member is a node of a cluster, as a [MemberLister] lists it.
type Member struct {
	Node  string    `json:"node"`           // Cluster.Node of that node
	Addr  string    `json:"addr,omitempty"` // host:port at which others reach it; "" where they need not
	Since time.Time `json:"since,omitzero"` // when it joined, by its own clock

	// Release is the release of Highlander that the node runs, such as "v1.2.3", or "devel"
	// for a build from a checkout. It is empty for a node that does not announce one.
	Release string `json:"release,omitempty"`

	// SilentSince is zero unless a [Report] lists a node that may be dead or cut off. It is then the
	// time at which the node was last heard from.
	SilentSince time.Time `json:"silent_since,omitzero"`

	// RidesOutUntil is set for a silent node that rides out outages of its server. If the node is
	// alive, its children go on until then, even where other nodes have taken their ids.
	RidesOutUntil time.Time `json:"rides_out_until,omitzero"`

	// Hint is what the node tells "highlander status" about itself, such as which copy of a crontab it
	// has. Its format is internal. Only a [Report] has it, and not for nodes of releases up to 0.3.
	Hint string `json:"-"`

	// Warnings is set only in the [Report] of an embedded cluster.
	Warnings MemberWarnings `json:"warnings,omitzero"`
}

// MemberWarnings says what an operator should repair although the node works. Each field is a clause
// for people, or empty.
type MemberWarnings struct {
	Quorum string `json:"quorum,omitempty"` // why its quorum would not stop a second child in a netsplit
	Folder string `json:"folder,omitempty"` // why its state folder may lack records
	Port   string `json:"port,omitempty"`   // which ports of other nodes it cannot reach
}

// Mover is an optional interface of a [Cluster] by which any node can have an id move to another
// one, as for maintenance. All clusters of this project implement it.
type Mover interface {
	// Move asks the holder of id to hand it over to the node named to, with or without the part
	// after "#", or to the next in line if to is empty. It returns when the cluster has accepted
	// the request, without waiting for the hand-over. It fails if the id has no holder, or if no
	// other node waits for it.
	Move(ctx context.Context, id, to string) error
}

// StopLimiter is an optional interface of a Cluster whose leases run out, and which therefore
// limits AcquireOptions.StopWithin.
type StopLimiter interface {
	// MaxStopWithin returns the longest AcquireOptions.StopWithin that Acquire accepts.
	MaxStopWithin() time.Duration
}

// Placement says which of the waiting nodes should get an id next. It only chooses the next
// holder and asks for moves: it never takes a lease away. The order is:
//
//  1. nodes that have not just given the id up (GoLastFor);
//  2. the higher Priority;
//  3. with Spread, the node that holds fewer such ids;
//  4. the cluster's usual order.
//
// The zero value asks for nothing. A cluster that does not implement Placer ignores it.
type Placement struct {
	// Priority ranks the nodes that wait for an id.
	Priority int64

	// PreemptAfter, unless it is zero, has a holder with a lower Priority asked to move once
	// this node has been waiting for so long.
	PreemptAfter time.Duration

	// Spread evens out the ids that ask for it over the nodes that want them. After a quiet time,
	// a node that holds fewer of them gets its share through ordinary moves.
	Spread bool

	// GoLastFor is for a node that has just given the id up. For so long it comes after all
	// other nodes, and asks for no move.
	GoLastFor time.Duration
}

func (p Placement) validate() error {
	return cmp.Or(notNegative("Placement.PreemptAfter", p.PreemptAfter), notNegative("Placement.GoLastFor", p.GoLastFor))
}

// Placer is an optional interface of a Cluster that honours AcquireOptions.Placement.
type Placer interface {
	// SpreadQuietTime returns how long the set of nodes must have been stable before
	// Placement.Spread moves ids.
	SpreadQuietTime() time.Duration
}

// Inspector is an optional interface of a Cluster that remembers what became of its ids.
type Inspector interface {
	// Inspect returns the members of the cluster, and every id that was ever held and has not
	// been forgotten.
	Inspect(ctx context.Context) (Report, error)

	// Forget retires an id that has no holder, so that Inspect no longer lists it. The error matches
	// ErrHeld if the id has a holder, and ErrUnknownID if Inspect does not list it. If the id
	// returns, its tokens go on growing, and a scheduled job begins with its next tick.
	//
	// Forget frees no space: the token and the checkpoint stay on the server and in the memory of
	// every node. So do not use an id for each order, request or other short-lived key.
	Forget(ctx context.Context, id string) error
}

// ErrUnknownID is returned by Inspector.Forget for an id that the cluster does not list.
var ErrUnknownID = errors.New("highlander: the id is not known")

// Report is a cluster at one moment.
type Report struct {
	Members []Member   // sorted by name
	IDs     []IDStatus // sorted by id
	Pause   Pause      // zero while new work can begin

	// Missing has the silent nodes that are no longer members, but may still run children: those
	// on the other side of a netsplit, and those that ride out an outage. It is sorted by name.
	Missing []Member
}

// Pause says why no new lease begins for now, or why no checkpoint is loaded, and so no job starts a run.
type Pause struct {
	Cause string    `json:"cause"`          // a clause for people, such as "the server refuses writes"
	Until time.Time `json:"until,omitzero"` // when it ends at the latest; zero if that is not known

	// CheckpointsOnly says that leases begin as usual.
	CheckpointsOnly bool `json:"checkpoints_only,omitempty"`
}

// IDStatus is what a cluster knows of an id.
type IDStatus struct {
	ID    string  `json:"id"`
	State IDState `json:"state"`

	// Holder is zero if nobody holds the id. A finished id may have one.
	Holder Holder `json:"holder,omitzero"`

	// Priority and NextPriority are the Placement.Priority of Holder.Node and Holder.Next.
	Priority     int64 `json:"priority,omitempty"`
	NextPriority int64 `json:"next_priority,omitempty"`

	// Failures is the Condition.Failures of the holder, or of the last one if there is none.
	Failures int `json:"failures,omitempty"`

	// Failure is the last failure on any node. It is nil if there was none, or the cluster does not
	// keep it. Nodes of releases 0.1 and 0.2 report none.
	Failure *Failure `json:"failure,omitempty"`

	// History has the ends of the last leases, at most MaxHistory, the newest first. For an id
	// without a holder, the first one says since when, where it ran last, and why it stopped.
	History []LeaseEnd `json:"history,omitempty"`

	// Checkpoint is the last one that was saved. It may be slightly out of date.
	Checkpoint []byte `json:"-"`
}

// IDState says whether the child of an id runs.
type IDState string

// The states of an id.
const (
	IDRunning  IDState = "running"  // a node holds the id and runs the child
	IDFinished IDState = "finished" // the child is done, and need not run
	IDVacant   IDState = "vacant"   // the child should run, and no node holds the id
)

// MaxHistory is the longest IDStatus.History.
const MaxHistory = 5

// LeaseEnd records the end of one lease.
type LeaseEnd struct {
	Time   time.Time `json:"time"` // with ReasonDied, when the node was last heard from
	Node   string    `json:"node"` // Cluster.Node of the node that held the lease
	Reason Reason    `json:"reason"`

	// OverlapSince is zero unless the lease has ended because another node held the id, too, as
	// when a netsplit heals. Both nodes then ran the child from OverlapSince to Time.
	OverlapSince time.Time `json:"overlap_since,omitzero"`
}

// Reason says why a lease has ended. Later releases may add values.
type Reason string

// The reasons for the end of a lease.
const (
	ReasonStopped   Reason = "stopped"   // the program shut down, or the holder gave no reason
	ReasonMoved     Reason = "moved"     // an operator or placement asked for another node
	ReasonFailed    Reason = "failed"    // the child failed too often, or for good
	ReasonUnhealthy Reason = "unhealthy" // the child failed its health checks
	ReasonFinished  Reason = "finished"  // the child is done, or was removed from its supervisor
	ReasonDied      Reason = "died"      // the node crashed, froze or was cut off

	ReasonDisconnected Reason = "disconnected" // the node went on running, but could not reach the server
	ReasonIneligible   Reason = "ineligible"   // the node failed its eligibility check
	ReasonNoQuorum     Reason = "no-quorum"    // the node went on running, but reached fewer nodes than its quorum
)

// ConditionSetter is an optional interface of a Lease, by which a holder tells the cluster how
// its child is doing. A Singleton does that by itself.
type ConditionSetter interface {
	// SetCondition replaces the condition of the lease. It does not wait for the cluster, but
	// takes effect before a later Release.
	SetCondition(Condition)
}

// Condition is how the child of a lease is doing. A new lease has the zero value.
type Condition struct {
	// Reason is recorded when the lease is released; ReasonStopped if it is empty.
	// ReasonFinished also shows the id as finished while the lease lasts.
	Reason Reason

	// Failures is how often the child has failed in a row on this node.
	Failures int

	// Failure replaces [IDStatus.Failure], unless it is nil. One with a zero Time removes that.
	Failure *Failure
}

// MaxCheckpointLen is the size of the largest checkpoint, in bytes.
const MaxCheckpointLen = 2048

// Checkpointer is an optional interface of a Lease that carries a checkpoint from one holder of
// its id to the next. After a new holder has loaded, no earlier holder's Save succeeds.
//
// Both methods work while the child stops, until the lease is released or has expired. After
// that, or when a later holder has used the checkpoint, their error matches ErrLeaseLost or
// ErrConflict. While the cluster cannot be reached they wait, until ctx ends.
type Checkpointer interface {
	// Save replaces the checkpoint, and returns when the cluster has confirmed that. After an
	// error, the data may have been saved or not.
	Save(ctx context.Context, data []byte) error

	// Load returns the last confirmed save or a later one, or nil if there is none.
	Load(ctx context.Context) ([]byte, error)
}

// ValidateCheckpoint returns an error, in one line, for data that is too large. Clusters call it
// first in Save.
func ValidateCheckpoint(data []byte) error {
	if len(data) > MaxCheckpointLen {
		return fmt.Errorf("the checkpoint has %d bytes; at most %d are allowed", len(data), MaxCheckpointLen)
	}
	return nil
}

// MaxMessageLen is the length of the longest message, in bytes of UTF-8 without control
// characters.
const MaxMessageLen = 128

// MessageSender is an optional interface of a Cluster that passes short messages to the holder
// of an id, such as an operator's request to run a job now.
type MessageSender interface {
	// Send returns when the cluster has accepted the message. The error matches ErrNotHeld if
	// the id has no holder. A message may be lost, as when the holder changes or another message
	// follows at once: check for its effect, and send it again.
	Send(ctx context.Context, id, message string) error
}

// MessageReceiver is an optional interface of a Lease: see MessageSender.
type MessageReceiver interface {
	// Messages returns the messages for this lease, always on the same channel. It buffers a
	// few, drops further ones, and is never closed.
	Messages() <-chan string
}

// ValidateMessage returns an error, in one line, if a message is not valid. Clusters call it
// first in Send.
func ValidateMessage(message string) error {
	if message == "" {
		return errors.New("the message is empty")
	}
	if len(message) > MaxMessageLen {
		return fmt.Errorf("the message has %d bytes; at most %d are allowed", len(message), MaxMessageLen)
	}
	if err := checkText(message); err != nil {
		return fmt.Errorf("message %.60q: %w", message, err)
	}
	return nil
}
