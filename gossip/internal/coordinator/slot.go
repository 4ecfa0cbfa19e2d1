package coordinator

import (
	"math"
	"strings"

	"highlander/internal/hooks"
)

// An id can have a second checkpoint, in hooks.JobSlot, which records the runs of a scheduled job. It is
// stored in a separate Record, so that nodes of release 0.2, which know only one checkpoint per Record, still
// store and replicate it (rule Job record). That Record contains no lease and no history, so Inspect does not
// list it as an id, whichever release the coordinator runs.

// jobSuffix is appended to an id to form the Record.ID of its job checkpoint. The result cannot collide with
// an id, because valid ids contain no control characters.
const jobSuffix = "\x00job"

// recordID returns the ID of the record that stores an id's checkpoint in the given slot.
func recordID(id string, slot hooks.Slot) string {
	if slot == hooks.JobSlot {
		return id + jobSuffix
	}
	return id
}

// parseRecordID is the inverse of recordID.
func parseRecordID(recordID string) (id string, slot hooks.Slot) {
	if id, isJob := strings.CutSuffix(recordID, jobSuffix); isJob {
		return id, hooks.JobSlot
	}
	return recordID, hooks.MainSlot
}

// checkpointRecord returns a Record that contains only an id's checkpoint in the given slot.
func checkpointRecord(id string, slot hooks.Slot, checkpoint Checkpoint) Record {
	r := Record{ID: recordID(id, slot), Checkpoint: checkpoint}
	if slot == hooks.JobSlot {
		// A node of release 0.2 treats this record as an id without a holder. When it has too many such ids,
		// it evicts those with the oldest changes. ForgottenAt counts as a change, so the maximum time makes
		// that node evict this record last.
		r.ForgottenAt = math.MaxInt64
	}
	return r
}
