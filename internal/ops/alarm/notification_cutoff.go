package alarm

import (
	"fmt"
	"slices"
	"time"

	"highlander"
	"highlander/internal/ops/problems"
)

// A node that is cut off cannot tell whether the work has stopped. So it tells --notify only that it cannot
// see the cluster. Usually that call fails too, and the node checks its message when the cluster is back.

// cutOffCause returns why the node that has made a report sees only a part of its embedded cluster, or "".
// The report of a server is always that of the whole cluster.
func cutOffCause(report highlander.Report) string {
	isEmbedded := slices.ContainsFunc(report.Members, func(m highlander.Member) bool { return m.Addr != "" })
	if !isEmbedded || report.Pause.CheckpointsOnly {
		return ""
	}
	return report.Pause.Cause
}

// isCutOff reports whether this node is on a side that grants no leases. If it has the hidden lease, the
// pause is only a wait for the children of the other side to stop.
func (t *tracker) isCutOff() bool { return t.cutOffCause != "" && !t.hasLease }

// adjustIfCutOff returns an alert as --notify is to hear of it.
func (t *tracker) adjustIfCutOff(a alert) alert {
	if a.Kind != problems.NoHolder || !t.isCutOff() {
		return a
	}

	id, since := t.program.IDs[0], time.Unix(a.Since, 0)
	problem := noAnswer(id, since, fmt.Errorf("%s; the work may be running elsewhere", t.cutOffCause))
	a.ID, a.Kind, a.message = id, NoAnswer, ofProblems([]idProblem{{id: id, since: since, problem: problem}})
	return a
}

// isFalseAlarm reports whether a notification has not been sent, and the cluster now shows that its ids had
// their present holders when it was due.
func (t *tracker) isFalseAlarm(n *notification) bool {
	isOfHolders := n.Kind == NoAnswer || n.Kind == problems.NoHolder
	lackedHolder := func(k key) bool {
		if k == clusterKey {
			k = n.subject()
		}
		return !wasHeldAt(t.statusByKey[k].Holder, n.dueAt) || t.problemOf(k).Kind == problems.HolderSilent
	}
	return isOfHolders && n.Sent == 0 && !slices.ContainsFunc(n.Keys, lackedHolder) &&
		!slices.ContainsFunc(t.stillFailing(n), t.hasError)
}

// wasHeldAt reports whether a lease, which may be the zero value, had already begun at t.
func wasHeldAt(h highlander.Holder, t time.Time) bool { return h.Node != "" && h.Since.Before(t) }
