package problems

import (
	"fmt"
	"time"

	"highlander"
	"highlander/internal/ops/rollout"
)

// standings has the revisions of the nodes that are heard from. So the warning about a revision ends
// when the nodes on which it has failed have left, as in a rollback, or when it has passed.
type revisionStates []rollout.RevisionState

func revisionStatesIn(report highlander.Report) (all revisionStates) {
	for _, m := range report.Members {
		if s, found := rollout.RevisionStateOf(m); found && m.SilentSince.IsZero() {
			all = append(all, s)
		}
	}
	return all
}

// problemOf returns the warning about the revision of an id that has failed last, or the zero value.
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
	if holder.Revision != last.Revision && now.Before(last.RetryAt) { // without another revision, it does not pause
		p.Detail += fmt.Sprintf(" (next try at %s)", Time(last.RetryAt))
	}
	switch {
	case last.Died:
		p.Detail += ": its node died with it, as in an OOM kill"
	case id.Failure != nil && id.Failure.Node == last.Node:
		return withError(p, id.Failure)
	default: // the cluster keeps only the last failure of an id
		p.Detail += ": see the log of that node"
	}
	return p
}
