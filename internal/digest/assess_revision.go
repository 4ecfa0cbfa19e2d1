package digest

import (
	"fmt"
	"time"

	"highlander"
	"highlander/internal/revision"
)

// failedRevisions has the standings of the nodes on which a revision has failed. The warning ends
// when those nodes have left, as in a rollback, or the revision has passed.
type failedRevisions []revision.Standing

func failedRevisionsIn(report highlander.Report) (failed failedRevisions) {
	for _, m := range report.Members {
		if s, found := revision.StandingOf(m); found && s.HasFailed() && m.SilentSince.IsZero() {
			failed = append(failed, s)
		}
	}
	return failed
}

// problemOf returns the warning about the revision of an id that has failed last, or the zero value.
func (f failedRevisions) problemOf(id highlander.IDStatus, now time.Time) Problem {
	var last revision.Standing
	for _, s := range f {
		if s.FailedAt.After(last.FailedAt) && s.IsOf(id.ID) {
			last = s
		}
	}
	if !last.HasFailed() {
		return Problem{}
	}

	p := Problem{Kind: BadRevision, Detail: fmt.Sprintf("%s failed on %s at %s", last.Revision, Host(last.Node), localTime(last.FailedAt))}
	if id.Holder.Node != last.Node && now.Before(last.RetryAt()) {
		p.Detail += fmt.Sprintf(" (next try at %s)", localTime(last.RetryAt()))
	}
	if last.Died {
		p.Detail += ": its node died with it, as in an OOM kill"
	} else if id.Failure != nil && id.Failure.Node == last.Node {
		return withError(p, id.Failure)
	}
	return p
}
