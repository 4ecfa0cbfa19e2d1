package hooks

import "time"

// The times for which a node goes last after it has given an id up. Singletons need them, and cannot
// import package placement.
const (
	// DemotionAfterMove keeps an id from returning at once to the node that it was moved from.
	DemotionAfterMove = time.Minute

	// DemotionAfterFailure applies to a host on which an id's child has failed, on which the id's holder has
	// died twice, or which has twice been cut off or stalled (see placement.Dropouts).
	DemotionAfterFailure = 10 * time.Minute
)
