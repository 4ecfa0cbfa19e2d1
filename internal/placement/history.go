package placement

import (
	"slices"
	"time"

	"highlander"
	"highlander/internal/base/nodename"
	"highlander/internal/hooks"
)

// These rules read the history of an id, which has the newest end first.

const (
	// minProbation is longer than health checks with the default timing take to stop a child. An id
	// that has failed twice within maxFailureGap is on probation for twice the time between those
	// failures, if that is longer.
	minProbation = 5 * time.Minute

	// maxFailureGap is how far apart two failures may be for a third to be expected.
	maxFailureGap = time.Hour
)

// Probation returns how long a new lease of an id is on probation because an earlier lease has failed. Ids on
// probation are spread separately from the healthy ids: see [Surplus]. An id that fails everywhere moves from
// node to node. If it counted as healthy, each of those moves would displace a healthy id.
//
// The history is short, so repeated moves can push a failure out of it. The id then counts as healthy
// until it fails again. This happens to a job, or to a child that is slow to fail, while a second id fails
// everywhere.
func Probation(history []highlander.LeaseEnd) time.Duration {
	if len(history) > 1 && history[0].Reason == highlander.ReasonMoved {
		// A move does not renew a probation that is over, or the id would not count where spreading has put it.
		probation := Probation(history[1:])
		if history[0].Time.Sub(history[1].Time) >= probation {
			return 0
		}
		return probation
	}

	var failures []time.Time
	for _, end := range history {
		if isFailure(end) {
			failures = append(failures, end.Time)
		} else if end.Reason != highlander.ReasonMoved {
			break
		}
	}

	switch {
	case len(failures) == 0:
		return 0
	case len(failures) == 1 || failures[0].Sub(failures[1]) > maxFailureGap:
		return minProbation
	}
	return max(minProbation, 2*failures[0].Sub(failures[1]))
}

// InheritedDemotion returns until when a node goes last because earlier processes of its host have
// failed with an id, or died twice with it; or else the zero time. A single death says nothing about
// the child. A node that asks for no placement inherits nothing: it queues up behind the others anyway.
func InheritedDemotion(p highlander.Placement, node string, started time.Time, history []highlander.LeaseEnd) (until time.Time) {
	if p == (highlander.Placement{}) {
		return time.Time{}
	}

	hasDied := false
	for i, end := range slices.Backward(history) {
		isPredecessor := end.Node != node && nodename.Host(end.Node) == nodename.Host(node) && !end.Time.After(started)
		switch {
		case !isPredecessor:
		case isFailure(end), isDeath(history, i) && hasDied:
			until = end.Time.Add(hooks.DemotionAfterFailure)
		case isDeath(history, i):
			hasDied = true
		}
	}
	return until
}

func isFailure(end highlander.LeaseEnd) bool {
	return end.Reason == highlander.ReasonFailed || end.Reason == highlander.ReasonUnhealthy
}

// isDeath reports whether the end at index i may be the death of a process. One that has had a later
// lease had only lost this one, as in an outage of the server.
func isDeath(history []highlander.LeaseEnd, i int) bool {
	sameNode := func(later highlander.LeaseEnd) bool { return later.Node == history[i].Node }
	return history[i].Reason == highlander.ReasonDied && !slices.ContainsFunc(history[:i], sameNode)
}
