package hooks

import "context"

// CrowdSize is the number of nodes on a server above which standbys rest.
type CrowdSize int

// CrowdSizer is the optional interface with which the store of a simulation lowers the [CrowdSize].
type CrowdSizer interface{ CrowdSize() CrowdSize }

type restingKey struct{}

// WithResting returns a context for the calls of a store. isResting must be safe for concurrent use.
func WithResting(ctx context.Context, isResting func() bool) context.Context {
	return context.WithValue(ctx, restingKey{}, isResting)
}

// IsResting reports whether the node that has called a store rests now. No lease depends on such a node,
// and there are many of them, so the store should spare the server.
func IsResting(ctx context.Context) bool {
	isResting, ok := ctx.Value(restingKey{}).(func() bool)
	return ok && isResting()
}
