package coordinator

import "slices"

const (
	// sendBudget limits the total Record.weight that the coordinator sends to all followers in one round. The
	// same limit applies to what all followers together send to the coordinator. The budget is divided among the
	// streams, but each stream gets at least minSendBudget.
	sendBudget    = 2000
	minSendBudget = 50

	// leaveBudget limits the total Record.weight that a node sends when it shuts down.
	leaveBudget = 10 * sendBudget
)

// feed tracks how much of this node's table has been sent on one stream.
//
// Both ends of a stream send their records in the background. They first send the records that have changed
// since the feed started, and then the older records, newest first. In the end every node stores all records,
// so any node can become the coordinator.
type feed struct {
	started bool

	// The table numbers its changes in sequence. The feed has sent the changes with numbers in the range
	// (backfill, sent]. The range grows upwards as new changes are sent, and downwards as older changes are
	// sent.
	backfill, sent uint64
}

// next returns the next records to send on stream s, and advances the feed. It stops when their total weight
// reaches the budget.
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
