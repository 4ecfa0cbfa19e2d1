package coordinator

import (
	"math"
	"strings"

	"highlander/internal/hooks"
)

// The checkpoint in hooks.JobSlot is stored in a separate Record, so that nodes of release 0.2, which do not
// know slots, still store and replicate it (rule Job record). That Record contains no lease and no history,
// so Inspect does not list it as an id, whichever release the coordinator runs.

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
		// A node of release 0.2 treats this record as an idle id, and evicts the idle ids that changed
		// longest ago first. The maximum time makes it evict this record last.
		r.ForgottenAt = math.MaxInt64
	}
	return r
}
