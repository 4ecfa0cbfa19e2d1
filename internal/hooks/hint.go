package hooks

import "highlander/internal/base/safeerr"

// Hinter is an optional interface of a cluster whose reports show a short text with each node.
type Hinter interface {
	// SetHint replaces the highlander.Member.Hint of this node. It does not wait for the cluster. A
	// report may lack the hint, so an empty one must mean that nothing is known.
	SetHint(Hint)
}

// Hint is what a node tells about itself. Whoever can read the cluster sees it. It should change
// rarely, since on Kubernetes each value becomes a time series.
type Hint string

// maxHintLen leaves room for the rest of a session's record.
const maxHintLen = 512

// Text returns the hint as one line that every cluster can store.
func (h Hint) Text() string { return safeerr.Line(string(h), maxHintLen) }
