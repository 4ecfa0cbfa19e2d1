package coordinator

// idQueue is a set of record IDs that remembers their insertion order. Adding to a nil queue does nothing.
type idQueue struct {
	order []string // may still contain IDs that were removed from the set
	has   map[string]bool
}

func (q *idQueue) add(id string) {
	if q != nil && !q.has[id] {
		q.has[id] = true
		q.order = append(q.order, id)
	}
}

func (q *idQueue) remove(id string) { delete(q.has, id) }

func (q *idQueue) len() int { return len(q.has) }

// moveTo removes up to limit IDs from the queue, oldest first, and adds them to set.
func (q *idQueue) moveTo(set map[string]bool, limit int) {
	for ; len(q.order) > 0 && limit > 0; q.order = q.order[1:] {
		if id := q.order[0]; q.has[id] {
			delete(q.has, id)
			set[id] = true
			limit--
		}
	}
}
