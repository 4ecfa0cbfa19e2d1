package cron

import (
	"slices"
	"time"

	"highlander/internal/hooks"
)

// runEnd is the final result of a run as the holder passes it to the singleton, which updates the
// id's last failure and raises alarms.
type runEnd struct {
	hooks.RunEnd

	// provisionalUntil is set if an earlier holder's run was recorded as interrupted because its
	// real result had not arrived, typically when the next tick became due. Until this time, that
	// holder may still send the real result.
	provisionalUntil time.Time
}

// endQueue has the results that are saved but not yet passed to the singleton, the oldest first. It
// delays an "interrupted" result that an earlier holder may still correct (see provisionalUntil),
// because passing it on could raise a false alarm and overwrite the id's last real failure.
type endQueue []runEnd

// add appends a result. If end corrects a provisional "interrupted" result that is still in q, end
// is not appended. If end is a failure, it replaces the provisional result, and otherwise the
// provisional result is removed.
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

// dueAt returns when the oldest result is to be passed to the singleton; the zero time means at
// once. A provisional result waits until its provisionalUntil, unless q also has a definite
// failure. Results are passed in order, and a definite failure must not be delayed. q must not be
// empty.
func (q endQueue) dueAt() time.Time {
	if slices.ContainsFunc(q, func(e runEnd) bool { return e.Error != "" && e.provisionalUntil.IsZero() }) {
		return time.Time{}
	}
	return q[0].provisionalUntil
}

// flush removes the results that are due, and calls report with each of them.
func (q *endQueue) flush(now time.Time, report func(hooks.RunEnd)) {
	for len(*q) > 0 && !now.Before(q.dueAt()) {
		report((*q)[0].RunEnd)
		*q = (*q)[1:]
	}
}
