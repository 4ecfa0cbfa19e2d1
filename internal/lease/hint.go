// Package lease declares the type that other packages know as hooks.Hint. The released methods SetHint
// of gossip.Cluster and store.Cluster take it, so moving it would change their signatures.
package lease

import "highlander/internal/base/safeerr"

// Hint is what a node tells about itself. Whoever can read the cluster sees it. It should change
// rarely, since on Kubernetes each value becomes a time series.
type Hint string

// maxHintLen leaves room for the failed eligibility checks, and for the rest of a session's record.
const maxHintLen = 512

// Text returns the hint as one line that every cluster can store.
func (h Hint) Text() string { return safeerr.Line(string(h), maxHintLen) }
