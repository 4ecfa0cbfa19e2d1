package alarm

import (
	"fmt"
	"slices"
	"time"

	"highlander"
	"highlander/internal/ops/problems"
)

// A node that is cut off from its cluster cannot tell whether the work has stopped, so it tells --notify only
// that the cluster does not answer. That call usually fails too, for lack of a network. When the cluster is
// reachable again, the node drops the unsent message if the work was running elsewhere.

// cutOffCause returns the reason why this node's part of an embedded cluster grants no leases, for example
// because it lacks a quorum, or "" if it grants them. It is always "" on a server, whose report covers the
// whole cluster.
func cutOffCause(report highlander.Report) string {
	isEmbedded := slices.ContainsFunc(report.Members, func(m highlander.Member) bool { return m.Addr != "" })
	if !isEmbedded || report.Pause.CheckpointsOnly {
		return ""
	}
	return report.Pause.Cause
}

// isCutOff reports whether this node may see only a part of its embedded cluster, judging by the fact that no
// leases are granted there. A node that holds the reporter lease is not cut off: new leases are then only
// paused until the children on unreachable nodes have stopped.
func (t *tracker) isCutOff() bool { return t.cutOffCause != "" && !t.hasLease }

// adjustIfCutOff turns a "no holder" alert into "cluster does not answer" if this node is cut off, because the
// id may have a holder that this node cannot see. It returns any other alert unchanged.
func (t *tracker) adjustIfCutOff(a alert) alert {
	if a.Kind != problems.NoHolder || !t.isCutOff() {
		return a
	}

	id, since := t.program.IDs[0], time.Unix(a.Since, 0)
	problem := noAnswer(id, since, fmt.Errorf("%s; the work may be running elsewhere", t.cutOffCause))
	a.ID, a.Kind, a.message = id, NoAnswer, ofProblems([]idProblem{{id: id, since: since, problem: problem}})
	return a
}

// isFalseAlarm reports whether an unsent notification about an outage or a missing holder can be dropped,
// because the cluster now shows that its ids had a holder all along. Their current leases must have begun
// before the notification was due. In addition, none of the ids may have a current error that would go
// unreported without this notification.
func (t *tracker) isFalseAlarm(n *notification) bool {
	isOfHolders := n.Kind == NoAnswer || n.Kind == problems.NoHolder
	lackedHolder := func(k key) bool {
		if k == clusterKey {
			k = n.subject()
		}
		return !wasHeldAt(t.statusByKey[k].Holder, n.dueAt) || t.problemOf(k).Kind == problems.HolderSilent
	}
	return isOfHolders && n.Sent == 0 && !slices.ContainsFunc(n.Keys, lackedHolder) &&
		!slices.ContainsFunc(t.withoutSuperseded(t.stillFailing(n), n.Kind), t.hasError)
}

// wasHeldAt reports whether h is a holder whose lease began before t. It is false for the zero Holder.
func wasHeldAt(h highlander.Holder, t time.Time) bool { return h.Node != "" && h.Since.Before(t) }
