package problems

import (
	"fmt"
	"time"

	"highlander"
	"highlander/internal/ops/rollout"
)

// revisionStates has the rollout state of each responding node that has a revision (a version of its program:
// see package rollout). Nodes that have left are not included, so the warning about a failed revision ends
// after a rollback, as well as when the revision passes its trial.
type revisionStates []rollout.RevisionState

func revisionStatesIn(report highlander.Report) (all revisionStates) {
	for _, m := range report.Members {
		if s, found := rollout.RevisionStateOf(m); found && m.SilentSince.IsZero() {
			all = append(all, s)
		}
	}
	return all
}

// problemOf returns a warning about the revision that most recently failed its trial for an id, or the zero
// value if none has failed.
func (all revisionStates) problemOf(id highlander.IDStatus, now time.Time) Problem {
	var last, holder rollout.RevisionState
	for _, s := range all {
		if s.FailedAt.After(last.FailedAt) && s.IsOf(id.ID) {
			last = s
		}
		if s.Node == id.Holder.Node {
			holder = s
		}
	}
	if !last.HasFailed() {
		return Problem{}
	}

	p := Problem{Kind: BadRevision, Detail: fmt.Sprintf("%s failed on %s at %s", last.Revision, Host(last.Node), Time(last.FailedAt))}
	if holder.Revision != last.Revision && now.Before(last.RetryAt) {
		// The time of the next try is omitted if a node of the failed revision holds the id, because that node
		// runs the child without waiting for that time.
		p.Detail += fmt.Sprintf(" (next try at %s)", Time(last.RetryAt))
	}
	switch {
	case last.Died:
		p.Detail += ": its node died with it, as in an OOM kill"
	case id.Failure != nil && id.Failure.Node == last.Node:
		return withError(p, id.Failure)
	default: // the error is gone, because the cluster keeps only the last failure of an id
		p.Detail += ": see the log of that node"
	}
	return p
}
