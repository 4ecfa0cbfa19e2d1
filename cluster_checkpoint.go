package highlander

import (
	"context"
	"fmt"
)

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
