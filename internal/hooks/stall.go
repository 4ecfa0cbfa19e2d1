package hooks

import (
	"context"
	"time"
)

// Stall is what a node has noticed that suggests a fail-over. A store cannot see all of that by itself: a former
// primary may answer every request of this node.
type Stall struct {
	At               time.Time // when a stall last began or ended; zero if there was none
	AreHoldersSilent bool      // no holder or heir has renewed for a third of the TTL, and no lock explains that
	SuspectsFailOver bool      // the connection works again after a stall, but a new login may lead elsewhere
	AreWritesFast    bool      // the last write was fast, so distance does not explain a slow login
}

type stallKey struct{}

// WithStall returns a context for the calls of a store. stall must be safe for concurrent use.
func WithStall(ctx context.Context, stall func() Stall) context.Context {
	return context.WithValue(ctx, stallKey{}, stall)
}

// StallOf returns what the node that has called a store has noticed so far.
func StallOf(ctx context.Context) Stall {
	if stall, ok := ctx.Value(stallKey{}).(func() Stall); ok {
		return stall()
	}
	return Stall{}
}
