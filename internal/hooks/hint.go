package hooks

import "highlander/internal/lease"

// Hinter is an optional interface of a cluster whose reports show a short text with each node.
type Hinter interface {
	// SetHint replaces the highlander.Member.Hint of this node. It does not wait for the cluster. A
	// report may lack the hint, so an empty one must mean that nothing is known.
	SetHint(Hint)
}

// Hint is what a node tells about itself.
type Hint = lease.Hint
