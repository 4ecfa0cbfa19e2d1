package jobset

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"maps"
	"slices"

	"highlander"
)

// roster is the checkpoint of a name: the jobs that belong to the active version, and whose states
// say truly which ticks are still to be taken. Any other job is new or has returned.
//
// It is stored as rosterHeader and the sorted keys.
type roster map[jobKey]struct{}

// jobKey is the beginning of the SHA-256 sum of an id.
type jobKey [4]byte

const (
	rosterHeader = "crontab 1\n"

	// MaxNamedJobs is how many jobs the checkpoint of a name has room for, rounded down.
	MaxNamedJobs = (highlander.MaxCheckpointLen - len(rosterHeader)) / len(jobKey{}) / 100 * 100
)

var errNotRoster = errors.New("the id has a checkpoint that is not a crontab's, or is of a newer release; use another id, or upgrade this node")

func keyOf(id string) jobKey {
	sum := sha256.Sum256([]byte(id))
	return jobKey(sum[:])
}

func (r roster) add(id string) { r[keyOf(id)] = struct{}{} }

func (r roster) has(id string) bool {
	_, ok := r[keyOf(id)]
	return ok
}

func (r roster) encode() []byte {
	data := []byte(rosterHeader)
	for _, key := range slices.SortedFunc(maps.Keys(r), func(a, b jobKey) int { return bytes.Compare(a[:], b[:]) }) {
		data = append(data, key[:]...)
	}
	return data
}

func decodeRoster(data []byte) (roster, error) {
	keys, ok := bytes.CutPrefix(data, []byte(rosterHeader))
	if len(data) > 0 && !ok || len(keys)%len(jobKey{}) != 0 {
		return nil, errNotRoster
	}

	r := roster{}
	for key := range slices.Chunk(keys, len(jobKey{})) {
		r[jobKey(key)] = struct{}{}
	}
	return r, nil
}

// IsCrontab reports whether a checkpoint is that of the name of a set.
func IsCrontab(checkpoint []byte) bool { return bytes.HasPrefix(checkpoint, []byte(rosterHeader)) }

// IsRemoved reports whether the job with an id is not in the active version of a named set, given
// the checkpoint of the name. That is also so for a moment while a job joins.
func IsRemoved(checkpoint []byte, id string) bool {
	r, err := decodeRoster(checkpoint)
	return err == nil && IsCrontab(checkpoint) && !r.has(id)
}
