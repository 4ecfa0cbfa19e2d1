package ui

import (
	"cmp"
	"slices"

	"highlander"
	"highlander/internal/ops/problems"
)

// recordedChanges returns the changes that the history of a sighting adds to that of its row. Each
// end of a lease has one line, so it removes those lines from the news that they replace.
func (m *message) recordedChanges(r *row, s sighting, diff historyDiff) []problems.Change {
	var outdated []highlander.LeaseEnd
	for _, c := range diff.corrected {
		outdated = append(outdated, c.guess)
	}
	if r.State == highlander.IDVacant && len(r.History) > 0 && (s.status.Holder.Node != "" || len(diff.added) > 0) {
		outdated = append(outdated, r.History[0]) // its line says that the id runs nowhere
	}

	known := r.History
	for _, end := range outdated {
		m.news.Remove(r.ID, end)
		known = slices.DeleteFunc(slices.Clone(known), func(e highlander.LeaseEnd) bool { return e == end })
	}
	return problems.Changes(s.status, known)
}

// observedChange describes a change of holder from the spans of an id.
func (m *message) observedChange(r *row, s sighting) problems.Change {
	c := problems.Change{ID: r.ID, Time: s.time}
	running, latest := r.running(), r.Spans[len(r.Spans)-1]
	switch len(running) {
	case 0:
		c.From = r.lastEnded().Node
		c.Cause = m.cause(r, c.From)
		c.Finished = r.State == highlander.IDFinished
	case 1:
		c.To = running[0].Node
		if len(r.Spans) == 1 || !latest.Until.IsZero() {
			break
		}
		before := r.lastEnded()
		if !before.Until.After(latest.From) && before.Node != latest.Node { // else two ran at once, and one has ended
			c.From = before.Node
			c.Cause = m.cause(r, before.Node)
			c.Gap = s.gap
		}
	default: // a netsplit, or a frozen holder that woke
		c.To = running[0].Node
		c.Beside = running[1].Node
	}
	return c
}

// cause says why a node has lost an id.
func (m *message) cause(r *row, node string) string {
	if len(r.History) > 0 && r.History[0].Node == node {
		return problems.Cause(r.History[0])
	}
	i := slices.IndexFunc(m.Nodes, func(n Node) bool { return n.Node == node })
	if i < 0 {
		return node + " is gone"
	}
	return node + " " + cmp.Or(m.Nodes[i].State, "released it")
}
