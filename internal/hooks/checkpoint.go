package hooks

// Slot selects one of the checkpoints of an id.
type Slot uint8

// The slots. Range over NumSlots to visit all of them.
const (
	MainSlot Slot = iota // the checkpoint of highlander.Lease.Save
	JobSlot              // the checkpoint of [Lease.SaveForJob]
	NumSlots
)

// DiskError is the error of a save that has failed on the disk of this node. Another node may be
// able to save, which is not to be expected after an error of a server.
type DiskError struct{ Err error }

func (e DiskError) Error() string { return e.Err.Error() }
func (e DiskError) Unwrap() error { return e.Err }
