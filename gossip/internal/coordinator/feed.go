package coordinator

// Both ends of a stream send each other their records in the background: first those that change,
// then all others, the newest first. So every node has all records, and any can become the
// coordinator.

const (
	// sendBudget is how much a node sends in a round, by Record.weight. The coordinator divides it
	// among its followers, but gives each at least minSendBudget.
	sendBudget    = 2000
	minSendBudget = 50

	// leaveBudget is how much a node sends when it leaves.
	leaveBudget = 10 * sendBudget

	// maxRoundDelay is how long a busy node may put off a round.
	maxRoundDelay = 3 * TickEvery
)

// feed is how far this node has sent its table on a stream.
type feed struct {
	started  bool
	sent     uint64 // later changes are still to be sent
	backfill uint64 // so are the changes up to this one, which precede the stream
}
