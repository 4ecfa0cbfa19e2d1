package coordinator

import "slices"

const (
	// sendBudget is how much a node sends in a round, by Record.weight. The coordinator divides it
	// among its followers, but gives each at least minSendBudget.
	sendBudget    = 2000
	minSendBudget = 50

	// leaveBudget is how much a node sends when it leaves.
	leaveBudget = 10 * sendBudget
)

// feed is how far this node has sent its table on a stream.
//
// Both ends of a stream send their records in the background: first the records that change, and
// then all others, the newest first. So every node has all records, and can become the coordinator.
type feed struct {
	started bool

	// The changes after backfill, up to and including sent, have been sent.
	backfill, sent uint64
}

// next returns the next records to send on stream s, until their weight reaches the budget.
func (f *feed) next(t *table, s Stream, budget int) []Record {
	if !f.started {
		*f = feed{started: true, sent: t.seq, backfill: t.seq}
	}

	var records []Record
	add := func(c change) {
		if c.isCurrent() && c.row.from != s {
			records = append(records, c.row.Record)
			budget -= c.row.weight()
		}
	}
	_, changes := t.split(f.sent)
	for _, c := range changes {
		if budget <= 0 {
			break
		}
		add(c)
		f.sent = c.seq
	}
	changes, _ = t.split(f.backfill)
	for _, c := range slices.Backward(changes) {
		if budget <= 0 {
			break
		}
		add(c)
		f.backfill = c.seq - 1
	}
	return records
}
