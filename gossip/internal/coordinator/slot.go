package coordinator

import (
	"math"
	"strings"

	"highlander/internal/hooks"
)

// An id can have two checkpoints, each in its own slot. hooks.MainSlot contains what the child saves, and
// hooks.JobSlot contains the job checkpoint, which records the runs of a scheduled job.
//
// Nodes of release 0.2 know only one checkpoint per Record. The job checkpoint is therefore stored in a
// separate Record, which those nodes can store and replicate (rule Job record). That Record contains no lease
// and no history, so no release lists it as an id in Inspect.

// jobSuffix is appended to an id to form the Record.ID for the checkpoint in hooks.JobSlot. The result cannot
// collide with an id, because valid ids contain no control characters.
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

// checkpointRecord returns a Record that contains only a checkpoint. slot says whether that is the id's main
// checkpoint or its job checkpoint.
func checkpointRecord(id string, slot hooks.Slot, checkpoint Checkpoint) Record {
	r := Record{ID: recordID(id, slot), Checkpoint: checkpoint}
	if slot == hooks.JobSlot {
		// Nodes of release 0.2 mistake this record for an id without a holder. If there are too many such ids,
		// those nodes evict the least recently changed. ForgottenAt counts as the time of a change, so the
		// maximum value makes this record the last to be evicted.
		r.ForgottenAt = math.MaxInt64
	}
	return r
}
