package coordinator

import "time"

// The coordinator confirms a save when two nodes have it, so that it outlasts either of them. With a
// quorum, that many nodes must have it, so that any side with the quorum does. The holder is one of
// them. A node with a state folder has a save when it is on its disk.

// confirmRetry is how long the coordinator waits for the standbys to store a save, before it asks all
// followers.
const confirmRetry = 500 * time.Millisecond

// unconfirmedSave is a save that too few nodes have stored so far.
type unconfirmedSave struct {
	queuedRequest
	record   string          // its ID
	storedBy map[string]bool // the names of the nodes
	askedAt  time.Duration
}
