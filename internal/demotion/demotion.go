// Package demotion has the times for which a node goes last after it has given an id up. Singletons
// and package placement, which imports them, both need these.
package demotion

import "time"

const (
	// AfterMove keeps an id from returning at once to the node that it was moved from.
	AfterMove = time.Minute

	// AfterFailure is for a host that has failed with an id, or died twice with it.
	AfterFailure = 10 * time.Minute
)
