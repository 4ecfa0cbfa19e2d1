package hooks

import (
	"context"
	"time"
)

// writeCheckTimeout is less than the time-out of a Kubernetes probe, a second by default.
const writeCheckTimeout = 500 * time.Millisecond

// SingleRight is an optional interface of a store.Store on which creating a record needs every right that
// updating it needs. Its node is ready once its session is stored, and saves the renewal that would prove that.
type SingleRight interface{ CreateNeedsAllRights() }

// WriteCheck gives [CheckWrite] access to a cluster on a server. The cluster and its singletons embed
// it under an unexported name, so it must not have exported fields or methods. The zero value passes.
type WriteCheck struct{ check func(context.Context) error }

// NewWriteCheck returns a WriteCheck for which check implements [CheckWrite].
func NewWriteCheck(check func(context.Context) error) WriteCheck { return WriteCheck{check} }

func (w WriteCheck) writeCheck() WriteCheck { return w }

// WriteCheckOf returns the WriteCheck that a cluster or a singleton embeds, or the zero value.
func WriteCheckOf(owner any) WriteCheck {
	if owner, ok := owner.(interface{ writeCheck() WriteCheck }); ok {
		return owner.writeCheck()
	}
	return WriteCheck{}
}

// CheckWrite returns an error until the server has stored a renewal from the node of a cluster or a
// singleton. After that it always returns nil at once, even in an outage.
//
// It makes the node a member of the cluster, since a node that has not asked for a lease yet would write
// nothing. So do not call it for a node that only looks at the cluster.
func CheckWrite(ctx context.Context, owner any) error {
	check := WriteCheckOf(owner).check
	if check == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, writeCheckTimeout)
	defer cancel()
	return check(ctx)
}
