package coordinator

// idQueue is a set of IDs in the order of their arrival. A nil queue stays empty.
type idQueue struct {
	order []string // may also have IDs that were removed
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

// moveTo moves up to limit of the oldest IDs into a set.
func (q *idQueue) moveTo(set map[string]bool, limit int) {
	for ; len(q.order) > 0 && limit > 0; q.order = q.order[1:] {
		if id := q.order[0]; q.has[id] {
			delete(q.has, id)
			set[id] = true
			limit--
		}
	}
}
