package digest

import (
	"slices"

	"highlander"
	"highlander/internal/child"
	"highlander/internal/jobset"
)

// WithStandbys returns ids, but the jobs of a named crontab have the next holder of
// that name. No node waits for such a job itself: it follows its crontab.
func WithStandbys(ids []highlander.IDStatus) []highlander.IDStatus {
	crontabs := map[string]highlander.Holder{}
	for _, id := range ids {
		if jobset.IsCrontab(id.Checkpoint) {
			crontabs[id.ID] = id.Holder
		}
	}
	if len(crontabs) == 0 {
		return ids
	}

	ids = slices.Clone(ids)
	for i, id := range ids {
		if id.Holder.Node != "" && id.Holder.Next == "" {
			ids[i].Holder.Next = crontabs[child.OriginOf(id.Checkpoint).Crontab].Next
		}
	}
	return ids
}
