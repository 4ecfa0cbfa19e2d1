package cron

import (
	"slices"
	"time"

	"highlander/internal/hooks"
)

// runEnd is the result of a run, for the last failure of the id and for its alarm.
type runEnd struct {
	hooks.RunEnd

	// provisionalUntil is set if the run was recorded as interrupted because a tick was due, and its node
	// still has until then to report what has become of it.
	provisionalUntil time.Time
}

// endQueue has the results that are saved and not yet passed on, the oldest first. It holds back a
// provisional, which would raise a false alarm and displace the last real failure.
type endQueue []runEnd

// add appends a result. A correction replaces a guess that is still queued.
func (q *endQueue) add(end runEnd) {
	provisional := slices.IndexFunc(*q, func(e runEnd) bool { return !e.provisionalUntil.IsZero() && e.Tick.Equal(end.Tick) })
	switch {
	case !end.Corrects || provisional < 0:
		*q = append(*q, end)
	case end.Error == "":
		*q = slices.Delete(*q, provisional, provisional+1)
	default:
		end.Corrects = false
		(*q)[provisional] = end
	}
}

// dueAt returns when the first result is to be passed on: at once, unless it is a guess that no
// certain failure waits behind.
func (q endQueue) dueAt() time.Time {
	if slices.ContainsFunc(q, func(e runEnd) bool { return e.Error != "" && e.provisionalUntil.IsZero() }) {
		return time.Time{}
	}
	return q[0].provisionalUntil
}

// flush removes the results that are due, and calls report with each.
func (q *endQueue) flush(now time.Time, report func(hooks.RunEnd)) {
	for len(*q) > 0 && !now.Before(q.dueAt()) {
		report((*q)[0].RunEnd)
		*q = (*q)[1:]
	}
}
