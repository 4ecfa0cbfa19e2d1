package hooks

import "context"

// JobCheckpointer is an optional interface of a lease that has a second checkpoint. A scheduled job
// keeps its state in the first checkpoint of its id, and leaves the second one to its runs.
//
// The contract is that of highlander.Checkpointer. The two checkpoints are independent and may be
// used concurrently. No report shows the second one.
//
// A holder must use the first checkpoint before the second, because nodes of release 0.2 consider
// only the first when they choose a token.
type JobCheckpointer interface {
	// SaveForJob replaces the second checkpoint, and returns when the cluster has confirmed that.
	// After an error, the data may have been saved or not.
	SaveForJob(ctx context.Context, data []byte) error

	// LoadForJob returns the last confirmed SaveForJob or a later one, or nil if there is none.
	LoadForJob(ctx context.Context) ([]byte, error)
}

// Slot selects one of the checkpoints of an id.
type Slot uint8

// The slots. Range over NumSlots to visit all of them.
const (
	MainSlot Slot = iota // the checkpoint of highlander.Checkpointer
	JobSlot              // the checkpoint of [JobCheckpointer]
	NumSlots
)

// DiskError is the error of a save that has failed on the disk of this node. Another node may be
// able to save, which is not to be expected after an error of a server.
type DiskError struct{ Err error }

func (e DiskError) Error() string { return e.Err.Error() }
func (e DiskError) Unwrap() error { return e.Err }
