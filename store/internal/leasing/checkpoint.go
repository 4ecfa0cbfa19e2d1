package leasing

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

// A checkpoint is a record of its own, with the data and the token of its last writer. Before a
// holder loads or saves, it writes its own token with the data unchanged. Any delayed write of
// an earlier holder then fails on the revision, and a holder that sees a higher token gives up.
// Each slot of an id has its own record, and is fenced separately.
//
// A holder that finds no save starts from nothing, and notes its token as the origin, which all
// later writers keep. If the server had lost the record, another node may still have data of an
// earlier origin. It puts that back, and the holder has to load again before it can save.

// errRestored is the error of a Save whose data descends from a Load that found the record lost.
var errRestored = errors.New("the server had lost the checkpoint, and another node has restored it since it was loaded; load it again")

// jobSuffix ends the key of the checkpoint in [hooks.JobSlot]. The second word of an id's key is a
// hash, so this is never the key of another id's checkpoint. Release 0.2 keeps and restores the
// record as the checkpoint of an id that has no record, and that it therefore does not list.
const jobSuffix = "/job"

// checkpointKey returns the key of a checkpoint, given the key of its id.
func checkpointKey(idKey string, slot hooks.Slot) string {
	key := checkpointPrefix + strings.TrimPrefix(idKey, idPrefix)
	if slot == hooks.JobSlot {
		key += jobSuffix
	}
	return key
}

// parseCheckpointKey is the inverse of checkpointKey.
func parseCheckpointKey(key string) (idKey string, slot hooks.Slot) {
	name, isJob := strings.CutSuffix(strings.TrimPrefix(key, checkpointPrefix), jobSuffix)
	if isJob {
		return idPrefix + name, hooks.JobSlot
	}
	return idPrefix + name, hooks.MainSlot
}

// checkpointValue is what is stored of a checkpoint. The first release parses every record that
// is no session as an id, so no field has the name of one of idValue.
type checkpointValue struct {
	Writer uint64 `json:"writer"`           // the token of the lease
	Number uint64 `json:"number"`           // of the save, within that lease; 0 before the first
	Origin uint64 `json:"origin,omitempty"` // the token of the lease that found no save; 0 if that was of release 0.2
	Data   string `json:"data,omitempty"`   // base64
	Format int    `json:"format,omitempty"` // release.Format; 0 means 1

	unknown unknownFields
}

// isBlank reports whether nothing was ever saved, as far as the value shows.
func (v checkpointValue) isBlank() bool { return v.Writer == v.Origin && v.Number == 0 && v.Data == "" }

func (v checkpointValue) isOlderThan(other checkpointValue) bool {
	if v.Writer != other.Writer {
		return v.Writer < other.Writer
	}
	return v.Number < other.Number
}

// checkpoint is what a node knows of one checkpoint of an id.
type checkpoint struct {
	stored
	checkpointValue
	newest     checkpointValue // that this node has seen; its Writer and Number never go back
	operations []*operation    // in the order of their calls; only the first is under way

	loadedBy     *claim // made the last Load
	loadedOrigin uint64 // of the data that it got
}

// observe updates newest with a value that the watch has reported.
func (c *checkpoint) observe(v checkpointValue, mayRestore bool) {
	older, newer := c.newest, v
	if v.isOlderThan(c.newest) {
		older, newer = v, c.newest
	}
	if mayRestore && older.Data != "" && older.Origin < newer.Origin {
		// Keep the data, but take the writer and the number. Earlier holders stay shut out, and
		// release 0.2, which compares only these, accepts the restored record.
		older.Writer, older.Number = newer.Writer, newer.Number
		newer = older
	}
	c.newest = newer
}

func (v checkpointValue) bytes() []byte {
	if v.Data == "" {
		return nil
	}
	data, _ := base64.StdEncoding.DecodeString(v.Data) // Decode has checked it
	return data
}

// OperationID identifies a call of Save or Load on one node.
type OperationID uint64

// operation is a Save or Load that has not completed.
type operation struct {
	number OperationID
	claim  *claim
	isSave bool
	data   string // base64
	save   uint64 // checkpointValue.Number, once it was written

	// mayBeStale says that the lease was extended by the rule Ride out, so a successor may have saved
	// unseen. A Load then saves the data unchanged, which succeeds only if the record is still the same.
	mayBeStale bool
}

// apply updates a checkpoint from its record. mayRestore is false on a node that writes nothing.
func (c *checkpoint) apply(r Record, mayRestore bool, now Instant) {
	c.update(r, now)
	c.checkpointValue = r.checkpoint
	if r.revision != "" && r.unreadable == nil {
		c.observe(r.checkpoint, mayRestore)
	}
}

func (c *checkpoint) start(op *operation) { c.operations = append(c.operations, op) }

func (c *checkpoint) abandon(number OperationID) {
	c.operations = slices.DeleteFunc(c.operations, func(op *operation) bool { return op.number == number })
}

// complete removes the operations that have failed or that the watch has confirmed, in order, and
// appends their results to done. If any remain, the first belongs to the id's lease and needs a write.
func (c *checkpoint) complete(done []Completion, now Instant) []Completion {
	for len(c.operations) > 0 {
		op := c.operations[0]
		result := Completion{Operation: op.number, Err: c.operationError(op, now)}
		switch {
		case result.Err != nil:
		case !c.confirms(op):
			return done
		case !op.isSave:
			result.Data = c.newest.bytes()
			c.loadedBy, c.loadedOrigin = op.claim, c.newest.Origin
		}
		c.operations = slices.Delete(c.operations, 0, 1)
		done = append(done, result)
	}
	return done
}

// operationError returns why an operation has to fail, or nil.
func (c *checkpoint) operationError(op *operation, now Instant) error {
	switch holder := op.claim; {
	case holder.id.lease != holder, now >= holder.expiry():
		return highlander.ErrLeaseLost
	case c.newest.Writer > holder.token:
		return highlander.ErrConflict
	case c.unreadable != nil && (c.newest.Writer == 0 || isNewerFormat(c.unreadable)):
		return fmt.Errorf("the record %s cannot be read: %w; delete it to start without a checkpoint", c.key, c.unreadable)
	case op.isSave && c.loadedBy == holder && c.loadedOrigin != c.newest.Origin:
		return errRestored
	}
	return nil
}

// confirms reports whether the stored record has all that an operation has to write.
func (c *checkpoint) confirms(op *operation) bool {
	return c.newest.Writer == op.claim.token && !c.lacksSave(op) && c.checkpointValue == c.newest
}

func (c *checkpoint) lacksSave(op *operation) bool {
	return (op.isSave || op.mayBeStale) && (op.save == 0 || c.newest.Number < op.save)
}

// nextValue returns what the first operation has to write next: the holder's token, then the data of
// a save. If the server has lost either, it is the newest value again.
func (c *checkpoint) nextValue() checkpointValue {
	op, value := c.operations[0], c.newest
	switch holder := op.claim; {
	case value.Writer != holder.token: // shut out earlier holders
		if value.isBlank() { // start from nothing
			value.Origin = holder.token
		}
		value.Writer = holder.token
		value.Number = 0
	case c.lacksSave(op):
		if op.save == 0 {
			op.save = holder.nextSave()
		}
		value.Number = op.save
		if op.isSave {
			value.Data = op.data
		}
	}
	return value
}

// isLost reports whether this node has seen data that the server no longer has, after a fail-over or
// a manual edit. c may be nil.
func (c *checkpoint) isLost() bool {
	if c == nil || isNewerFormat(c.unreadable) {
		return false
	}
	return c.isOlderThan(c.newest) || c.Origin > c.newest.Origin
}

// restoreAt returns when this node writes a lost checkpoint back. Against a record of a later origin
// it does not wait for its turn, which each save of that record's holder would postpone.
func (c *checkpoint) restoreAt(turn time.Duration, now Instant) Instant {
	if c.isOlderThan(c.newest) {
		return c.changedAt.Add(turn)
	}
	return now
}
