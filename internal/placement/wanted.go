package placement

import (
	"cmp"
	"slices"

	"highlander"
	"highlander/internal/hooks"
)

// WithWantedIDs adds to a report the ids that only ineligible members want, and sorts the report's ids. An
// ineligible member does not ask for the lease, so the cluster may have no record of the id.
//
// Programs rely on the first entry in the history of a vacant id, so an id that was never held gets a
// placeholder: see [highlander.IDStatus.History].
func WithWantedIDs(report highlander.Report) highlander.Report {
	unlisted := map[string]highlander.LeaseEnd{}
	for _, m := range report.Members {
		for _, check := range hooks.FailedChecksIn(m.Hint) {
			unlisted[check.ID] = highlander.LeaseEnd{Node: m.Node, Reason: highlander.ReasonIneligible}
		}
	}
	for i, id := range report.IDs {
		if id.State == highlander.IDVacant && len(id.History) == 0 {
			report.IDs[i].History = []highlander.LeaseEnd{unlisted[id.ID]}
		}
		delete(unlisted, id.ID)
	}
	for id, end := range unlisted {
		report.IDs = append(report.IDs, highlander.IDStatus{ID: id, State: highlander.IDVacant, History: []highlander.LeaseEnd{end}})
	}
	slices.SortFunc(report.IDs, func(a, b highlander.IDStatus) int { return cmp.Compare(a.ID, b.ID) })
	return report
}
