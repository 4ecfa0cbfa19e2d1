package problems

import (
	"fmt"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

// revisionStates has each responding node that has a revision (a version of its program:
// see package rollout). Nodes that have left are not included, so the warning about a failed revision ends
// after a rollback, as well as when the revision passes its trial.
type revisionStates []*member

func revisionStatesIn(members []member) (all revisionStates) {
	for i, m := range members {
		if m.hint.Revision.Name != "" && m.SilentSince.IsZero() {
			all = append(all, &members[i])
		}
	}
	return all
}

// problemOf returns a warning about the revision that most recently failed its trial for an id, or the zero
// value if none has failed.
func (all revisionStates) problemOf(id highlander.IDStatus, now time.Time) Problem {
	var last, holder hooks.Revision
	var lastNode string
	for _, m := range all {
		if r := &m.hint.Revision; r.FailedAt.After(last.FailedAt) && r.IsOf(id.ID) {
			last, lastNode = *r, m.Node
		}
		if m.Node == id.Holder.Node {
			holder = m.hint.Revision
		}
	}
	if !last.HasFailed() {
		return Problem{}
	}

	p := Problem{Kind: BadRevision, Detail: fmt.Sprintf("%s failed on %s at %s", last.Name, Host(lastNode), Time(last.FailedAt))}
	if holder.Name != last.Name && now.Before(last.RetryAt) {
		// The time of the next try is omitted if a node of the failed revision holds the id, because that node
		// runs the child without waiting for that time.
		p.Detail += fmt.Sprintf(" (next try at %s)", Time(last.RetryAt))
	}
	switch {
	case last.Died:
		p.Detail += ": its node died with it, as in an OOM kill"
	case id.Failure != nil && id.Failure.Node == lastNode:
		return withError(p, id.Failure)
	default: // the error is gone, because the cluster keeps only the last failure of an id
		p.Detail += ": see the log of that node"
	}
	return p
}
