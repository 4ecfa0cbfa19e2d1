package placement

import (
	"cmp"
	"slices"

	"highlander"
	"highlander/internal/hooks"
)

// WithWantedIDs returns a report with its ids sorted, and with those that only ineligible members want. Such a
// member does not ask for the lease, so the cluster may have no record of its id.
func WithWantedIDs(report highlander.Report) highlander.Report {
	unlisted := map[string]bool{}
	for _, m := range report.Members {
		for _, check := range hooks.FailedChecksIn(m.Hint) {
			unlisted[check.ID] = true
		}
	}
	for _, id := range report.IDs {
		delete(unlisted, id.ID)
	}
	for id := range unlisted {
		report.IDs = append(report.IDs, highlander.IDStatus{ID: id, State: highlander.IDVacant})
	}
	slices.SortFunc(report.IDs, func(a, b highlander.IDStatus) int { return cmp.Compare(a.ID, b.ID) })
	return report
}
