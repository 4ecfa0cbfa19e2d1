package hooks

import "context"

// CrowdSize is the number of nodes on a server above which standbys rest.
type CrowdSize int

// CrowdSizer is the optional interface with which the store of a simulation lowers the [CrowdSize].
type CrowdSizer interface{ CrowdSize() CrowdSize }

type restingKey struct{}

// WithResting returns a context for the Watch of a store. isResting must be safe for concurrent use.
func WithResting(ctx context.Context, isResting func() bool) context.Context {
	return context.WithValue(ctx, restingKey{}, isResting)
}

// IsResting reports whether the node that has started a Watch rests now. Such a node holds no lease,
// and has to write before a lease of it can last.
func IsResting(ctx context.Context) bool {
	isResting, ok := ctx.Value(restingKey{}).(func() bool)
	return ok && isResting()
}
