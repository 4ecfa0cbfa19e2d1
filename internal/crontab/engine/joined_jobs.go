package engine

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"iter"
	"maps"
	"slices"

	"highlander"
	"highlander/internal/crontab/cronline"
)

// joinedJobs lists the jobs of a named crontab that continue from their own last ticks when a
// holder starts to serve them. A job that is not listed is new, or was removed and added again. It
// first gets a [cronline.Join], which says after which time its ticks are due, and is listed once
// it has saved that Join.
//
// The list is stored in the crontab's own checkpoint, as the sorted keys after [cronline.Header]
// and the crontab's [cronline.Pause].
type joinedJobs map[jobKey]struct{}

// jobKey stands for a job in the crontab's checkpoint. It is the first four bytes of the SHA-256
// hash of the job's id.
type jobKey [4]byte

// MaxNamedJobs is the maximum number of jobs in a named crontab: as many jobKeys as fit into the
// crontab's checkpoint, rounded down to a multiple of 100.
const MaxNamedJobs = (highlander.MaxCheckpointLen - len(cronline.Header) - cronline.MaxPauseLen) / len(jobKey{}) / 100 * 100

var errNotCrontab = errors.New("the id has a checkpoint that is not a crontab's, or is of a newer release; use another id, or upgrade this node")

func keyOf(id string) jobKey {
	sum := sha256.Sum256([]byte(id))
	return jobKey(sum[:])
}

func (j joinedJobs) add(id string) { j[keyOf(id)] = struct{}{} }

// addClosed adds the jobs of lines that were just closed, if they have saved their [cronline.Join].
// The save of a Join may also prepare a run, so only a closed line is certain to have neither.
func (j joinedJobs) addClosed(lines map[string]*line) {
	for id, l := range lines {
		if l.hasSavedJoin() {
			j.add(id)
		}
	}
}

func (j joinedJobs) has(id string) bool {
	_, ok := j[keyOf(id)]
	return ok
}

func (j joinedJobs) encode(pause cronline.Pause) []byte {
	data := pause.AppendTo([]byte(cronline.Header))
	for _, key := range slices.SortedFunc(maps.Keys(j), func(a, b jobKey) int { return bytes.Compare(a[:], b[:]) }) {
		data = append(data, key[:]...)
	}
	return data
}

// storedKeys returns the keys of the jobs in data, which is a named crontab's own checkpoint.
func storedKeys(data []byte) (iter.Seq[[]byte], error) {
	_, keys := cronline.CutPause(data)
	if len(data) > 0 && !IsCrontab(data) || len(keys)%len(jobKey{}) != 0 {
		return nil, errNotCrontab
	}
	return slices.Chunk(keys, len(jobKey{})), nil
}

func decodeJoinedJobs(data []byte) (joinedJobs, error) {
	keys, err := storedKeys(data)
	if err != nil {
		return nil, err
	}
	j := joinedJobs{}
	for key := range keys {
		j[jobKey(key)] = struct{}{}
	}
	return j, nil
}

// IsCrontab reports whether a checkpoint is a named crontab's own, and not, for example, a job's.
func IsCrontab(checkpoint []byte) bool { return cronline.IsCrontab(checkpoint) }

// IsRemoved reports whether the job id is missing from the jobs that a named crontab's holder
// serves, given the crontab's own checkpoint. It is also true for a moment after a job was added,
// until the holder has listed it in that checkpoint.
func IsRemoved(checkpoint []byte, id string) bool {
	// Scan the keys without building a map, because callers call this once for every job.
	keys, err := storedKeys(checkpoint)
	if err != nil || !IsCrontab(checkpoint) {
		return false
	}
	wanted := keyOf(id)
	for key := range keys {
		if jobKey(key) == wanted {
			return false
		}
	}
	return true
}
