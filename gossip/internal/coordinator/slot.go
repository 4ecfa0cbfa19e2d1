package coordinator

import (
	"math"
	"strings"

	"highlander/internal/hooks"
)

// The checkpoint in hooks.JobSlot is a Record of its own, so that nodes of release 0.2 store and
// replicate it. It has no lease and no history, so no release lists it.

// jobSuffix ends the Record.ID of a job's checkpoint. No valid id has a control character.
const jobSuffix = "\x00job"

// recordID returns the ID of the record that has a checkpoint of id.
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

// checkpointRecord returns the record that stores a checkpoint of id.
func checkpointRecord(id string, slot hooks.Slot, checkpoint Checkpoint) Record {
	r := Record{ID: recordID(id, slot), Checkpoint: checkpoint}
	if slot == hooks.JobSlot {
		// Release 0.2 takes the record for that of an idle id, and evicts the oldest of those first.
		// This time makes it the newest.
		r.ForgottenAt = math.MaxInt64
	}
	return r
}
