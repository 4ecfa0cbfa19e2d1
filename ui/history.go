package ui

import (
	"slices"

	"highlander"
)

// historyDiff is how the history of an id has changed between two looks.
type historyDiff struct {
	added     []highlander.LeaseEnd // the oldest first
	corrected []correction
}

// correction is a guess at the end of a lease, and the account of its node that has replaced it.
type correction struct {
	guess, actual highlander.LeaseEnd
}

func compareHistories(before, after []highlander.LeaseEnd) (diff historyDiff) {
	for i, end := range slices.Backward(after) {
		// An old entry returns if the other side of a netsplit had pushed it out.
		isOld := len(before) >= highlander.MaxHistory && hasEnd(after[:i], before[len(before)-1])
		if !isOld && !hasEnd(before, end) {
			diff.added = append(diff.added, end)
		}
	}

	for _, end := range slices.Backward(before) {
		isLoss := end.Reason == highlander.ReasonDied || end.Reason == highlander.ReasonDisconnected
		isPushedOut := len(after) >= highlander.MaxHistory && end.Time.Before(after[len(after)-1].Time)
		if !isLoss || isPushedOut || hasEnd(after, end) {
			continue
		}
		if i := slices.IndexFunc(diff.added, func(e highlander.LeaseEnd) bool { return e.Node == end.Node }); i >= 0 {
			diff.corrected = append(diff.corrected, correction{guess: end, actual: diff.added[i]})
			diff.added = slices.Delete(diff.added, i, i+1)
		}
	}
	return diff
}

func hasEnd(history []highlander.LeaseEnd, end highlander.LeaseEnd) bool {
	return slices.ContainsFunc(history, func(e highlander.LeaseEnd) bool {
		return e.Node == end.Node && e.Reason == end.Reason && e.Time.Equal(end.Time)
	})
}
