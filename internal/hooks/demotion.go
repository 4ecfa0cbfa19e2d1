package hooks

import "time"

// The times for which a node goes last after it has given an id up. Singletons need them, and cannot
// import package placement.
const (
	// DemotionAfterMove keeps an id from returning at once to the node that it was moved from.
	DemotionAfterMove = time.Minute

	// DemotionAfterFailure is for a host that has failed with an id, died twice with it, or dropped out twice.
	DemotionAfterFailure = 10 * time.Minute
)
