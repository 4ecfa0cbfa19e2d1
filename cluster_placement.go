package highlander

import (
	"cmp"
	"time"
)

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
