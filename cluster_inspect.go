package highlander

import (
	"context"
	"errors"
	"time"
)

// Inspector is an optional interface of a Cluster that remembers what became of its ids.
type Inspector interface {
	// Inspect returns the members of the cluster, and every id that was ever held and has not
	// been forgotten.
	Inspect(ctx context.Context) (Report, error)

	// Forget retires an id that has no holder, so that Inspect no longer lists it. If the id is
	// acquired again, its tokens go on growing. The error matches ErrHeld if the id has a
	// holder, and ErrUnknownID if Inspect does not list it.
	Forget(ctx context.Context, id string) error
}

// ErrUnknownID is returned by Inspector.Forget for an id that the cluster does not list.
var ErrUnknownID = errors.New("highlander: the id is not known")

// Report is a cluster at one moment.
type Report struct {
	Members []Member   // sorted by name
	IDs     []IDStatus // sorted by id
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
}

// Reason says why a lease has ended. Later releases may add values.
type Reason string

// The reasons for the end of a lease.
const (
	ReasonStopped   Reason = "stopped"   // the program shut down, or the holder gave no reason
	ReasonMoved     Reason = "moved"     // an operator or placement asked for another node
	ReasonFailed    Reason = "failed"    // the child failed too often, or for good
	ReasonUnhealthy Reason = "unhealthy" // the child failed its health checks
	ReasonFinished  Reason = "finished"  // the child is done
	ReasonDied      Reason = "died"      // the node crashed, froze or was cut off

	ReasonDisconnected Reason = "disconnected" // the node went on running, but could not reach the server
	ReasonIneligible   Reason = "ineligible"   // the node failed its eligibility check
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
