package story

import (
	"fmt"
	"slices"
)

// addSet gives a tangled story a set, and events for it.
func (d dice) addSet(s *Story) {
	set := &Set{Placement: d.placement(), MaxRuns: oneOf(d, 0, 0, 1, 2)}
	set.Placement.Spread = false
	for i := range oneOf(d, 2, 3, 4) {
		line := Line{ID: fmt.Sprint(crontabName, "/row", i), Every: 15 * second} // it divides each schedule of the row
		line.Takes, line.Drain = oneOf(d, 50*ms, second, 7*second, 22*second), oneOf(d, 0, 0, -second)
		set.Lines = append(set.Lines, line)
		if d.chance(75) {
			set.Rows = append(set.Rows, Row{ID: line.ID, Every: oneOf(d, 0, 15*second, 30*second, minute)})
		}
	}
	s.Program.Set = set

	insert := func(first int, action Action) (next int) {
		position := first + d.IntN(len(s.Events)+1-first)
		event := Event{After: d.between(0, 20*second), Action: action}
		if _, isEdit := action.(Edit); isEdit && d.chance(40) {
			event.Aim = Aim{Every: 15 * second, Offset: oneOf(d, -second, -ms, 0, ms, 7*ms)}
		}
		s.Events = slices.Insert(s.Events, position, event)
		return position + 1
	}
	rows, next := set.Rows, 0
	for range 1 + d.IntN(4) {
		rows = d.editRow(slices.Clone(rows), oneOf(d, set.Lines...).ID)
		edit := Edit{Delay: oneOf(d, 0, d.between(0, 30*second)), Rows: rows, Refresh: d.chance(75)}
		if d.chance(10) {
			edit.Rows = nil
		}
		next = insert(next, edit)
	}
	if d.chance(30) {
		insert(0, BreakList{oneOf(d, Fails, Hangs), d.between(5*second, 70*second)})
	}
	switch id := oneOf(d, crontabName, oneOf(d, set.Lines...).ID); {
	case d.chance(30):
		insert(insert(0, Request{Verb: Pause, ID: id}), Request{Verb: Resume, ID: id})
	case d.chance(50) && id == crontabName:
		insert(0, Request{Verb: Move, ID: id})
	case d.chance(50):
		insert(0, Request{Verb: Trigger, ID: set.Lines[0].ID})
	}
	if d.chance(20) {
		insert(0, Downtime{For: d.between(20*second, 80*second)})
	}
	s.Quiet += listInterval
}

// editRow adds, repairs, changes or deletes the row with an id.
func (d dice) editRow(rows []Row, id string) []Row {
	old, isValid := (&Table{Rows: rows}).validRow(id)
	rows = slices.DeleteFunc(rows, func(r Row) bool { return r.ID == id })
	rescheduled, moved := Row{ID: id, Every: oneOf(d, 15*second, 30*second, minute)}, old
	moved.Zone = oneOf(d, -minute, -30*second, 30*second, minute)
	switch {
	case !isValid:
		return append(rows, rescheduled)
	case old.Every == 0 && d.chance(80):
		return append(rows, moved)
	}
	return append(rows, oneOf(d, nil, nil, []Row{rescheduled}, []Row{moved}, []Row{old, old}, []Row{{ID: id, Invalid: true}})...)
}
