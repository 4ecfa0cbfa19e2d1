package coordinator

import (
	"errors"
	"fmt"
	"slices"

	"highlander/internal/hooks"
)

// Every Load and Save goes through the coordinator, which serves only the holder on its list, and
// only after all followers have uploaded their checkpoints. confirm.go says when a save is confirmed.

// uploadBatch is how many checkpoints one message carries.
const uploadBatch = 256

// checkpointUse is the state of a lease of this node that has called Load or Save.
type checkpointUse struct {
	pending []Request
	latest  [hooks.NumSlots]ownCheckpoint
}

// ownCheckpoint is what a lease saved last in a slot, or else loaded first.
type ownCheckpoint struct {
	seq  uint64 // of that request; zero if there was none
	data []byte
}

// find returns a pending request.
func (u *checkpointUse) find(seq uint64) (r Request, found bool) {
	i := slices.IndexFunc(u.pending, func(r Request) bool { return r.Seq == seq })
	if i < 0 {
		return r, false
	}
	return u.pending[i], true
}

// take removes a request from the pending ones, and reports whether it was among them.
func (u *checkpointUse) take(seq uint64) bool {
	before := len(u.pending)
	u.pending = slices.DeleteFunc(u.pending, func(r Request) bool { return r.Seq == seq })
	return len(u.pending) < before
}

// failUnsupported ends a request that needs a feature which the coordinator lacks.
func (n *Node) failUnsupported(r Request, feature string) {
	n.Cancel(r.Claim, r.Seq)
	err := fmt.Errorf("%w: the coordinator %s runs a release without %s; upgrade all nodes", errors.ErrUnsupported, n.members.coordinator.Name, feature)
	n.ready.Results = append(n.ready.Results, Result{Seq: r.Seq, Err: err})
}
