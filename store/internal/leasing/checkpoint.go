package leasing

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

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
	newest     checkpointValue // that this node has seen: see observe
	operations []*operation    // in the order of their calls

	loadedBy     *claim // made the last Load
	loadedOrigin uint64 // of the data that it got
}

// observe updates newest with a value that the watch has reported.
func (c *checkpoint) observe(v checkpointValue, mayRestore bool) {
	switch {
	case v.isOlderThan(c.newest):
	case mayRestore && c.newest.Data != "" && c.newest.Origin < v.Origin:
		// Keep the data, but take the writer and the number. Earlier holders stay shut out, and
		// release 0.2, which compares only these, accepts the restored record.
		c.newest.Writer, c.newest.Number = v.Writer, v.Number
	default:
		c.newest = v
	}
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
}

// Completion is the result of a Save or Load.
type Completion struct {
	Operation OperationID
	Data      []byte // of a Load
	Err       error
}

func (n *Node) checkpointOf(id *idState, slot hooks.Slot) *checkpoint {
	if id.checkpoints[slot] == nil {
		id.checkpoints[slot] = &checkpoint{stored: newStored(checkpointKey(id.key, slot), n.now)}
	}
	return id.checkpoints[slot]
}

// topWriter returns the highest token that has written a checkpoint of the id, or zero.
func (id *idState) topWriter() (token uint64) {
	for _, c := range id.checkpoints {
		if c != nil {
			token = max(token, c.newest.Writer)
		}
	}
	return token
}

func (n *Node) handleCheckpointChange(r Record) {
	key, slot := parseCheckpointKey(r.key)
	id := n.idState(key)
	c := n.checkpointOf(id, slot)
	if r.revision == c.revision {
		return
	}
	c.update(r, n.now)
	c.checkpointValue = r.checkpoint
	if r.revision != "" && r.unreadable == nil {
		c.observe(r.checkpoint, n.own.current != nil) // a node without a session writes nothing
	}
	n.agenda.mark(id)
}

// Save starts to save a checkpoint of a granted claim. Ready.Completed reports the result.
func (n *Node) Save(number ClaimID, slot hooks.Slot, data []byte) OperationID {
	return n.startOperation(number, slot, &operation{isSave: true, data: base64.StdEncoding.EncodeToString(data)})
}

// Load starts to load a checkpoint of a granted claim. Ready.Completed reports the result.
func (n *Node) Load(number ClaimID, slot hooks.Slot) OperationID {
	return n.startOperation(number, slot, &operation{})
}

func (n *Node) startOperation(number ClaimID, slot hooks.Slot, op *operation) OperationID {
	n.lastOperation++
	op.number = n.lastOperation
	op.claim = n.claims[number]
	if op.claim == nil {
		n.ready.Completed = append(n.ready.Completed, Completion{Operation: op.number, Err: highlander.ErrLeaseLost})
		return op.number
	}

	id := op.claim.id
	c := n.checkpointOf(id, slot)
	c.operations = append(c.operations, op)
	n.agenda.mark(id)
	return op.number
}

// Abandon drops an operation whose caller has given up. A Save may still take effect, but not
// after a later one.
func (n *Node) Abandon(number ClaimID, abandoned OperationID) {
	holder := n.claims[number]
	if holder == nil {
		return
	}
	for _, c := range holder.id.checkpoints {
		if c != nil {
			c.operations = slices.DeleteFunc(c.operations, func(op *operation) bool { return op.number == abandoned })
		}
	}
	n.agenda.mark(holder.id)
}

// updateCheckpoint updates each slot of an id that is in use.
func (n *Node) updateCheckpoint(id *idState) Instant {
	next := Never
	for _, c := range id.checkpoints {
		if c != nil {
			next = min(next, n.updateSlot(id, c))
		}
	}
	return next
}

// updateSlot completes the operations on a checkpoint, in order, and restores it if the server has
// lost it.
func (n *Node) updateSlot(id *idState, c *checkpoint) Instant {
	for len(c.operations) > 0 {
		op := c.operations[0]
		done := Completion{Operation: op.number, Err: n.refuseOperation(id, c, op)}
		if done.Err == nil {
			if next, pending := n.advanceOperation(c, op); pending {
				return min(next, n.expiryOf(op.claim))
			}
			if !op.isSave {
				done.Data = c.newest.bytes()
				c.loadedBy, c.loadedOrigin = op.claim, c.newest.Origin
			}
		}
		c.operations = slices.Delete(c.operations, 0, 1)
		n.ready.Completed = append(n.ready.Completed, done)
	}
	return n.restoreCheckpoint(id, c)
}

// expiryOf returns when a lease that is not renewed with the session expires.
func (n *Node) expiryOf(c *claim) Instant {
	if c.end == 0 {
		return Never
	}
	return c.end
}

func (n *Node) refuseOperation(id *idState, c *checkpoint, op *operation) error {
	switch {
	case id.lease != op.claim, n.now >= n.expiryOf(op.claim):
		return highlander.ErrLeaseLost
	case c.newest.Writer > op.claim.token:
		return highlander.ErrConflict
	case c.unreadable != nil && (c.newest.Writer == 0 || isNewerFormat(c.unreadable)):
		return fmt.Errorf("the record %s cannot be read: %w; delete it to start without a checkpoint", c.key, c.unreadable)
	case op.isSave && c.loadedBy == op.claim && c.loadedOrigin != c.newest.Origin:
		return errRestored
	}
	return nil
}

// advanceOperation writes what an operation needs next. It is pending until the watch shows that.
func (n *Node) advanceOperation(c *checkpoint, op *operation) (next Instant, pending bool) {
	holder := op.claim
	value := c.newest
	switch {
	case value.Writer != holder.token: // shut out earlier holders
		if value.isBlank() { // start from nothing
			value.Origin = holder.token
		}
		value.Writer = holder.token
		value.Number = 0
	case op.isSave && (op.save == 0 || value.Number < op.save):
		if op.save == 0 {
			holder.saves++
			op.save = holder.saves
		}
		value.Number = op.save
		value.Data = op.data
	case value == c.checkpointValue:
		return Never, false
	}

	next, _ = n.write(&c.stored, n.now, Record{checkpoint: value})
	return next, true
}

// isLost reports whether this node has seen data that the server no longer has. c may be nil.
func (c *checkpoint) isLost() bool {
	return c != nil && !isNewerFormat(c.unreadable) && (c.isOlderThan(c.newest) || c.Origin > c.newest.Origin)
}

// restoreCheckpoint puts back the newest checkpoint that this node has seen, after a fail-over or
// a manual edit.
func (n *Node) restoreCheckpoint(id *idState, c *checkpoint) Instant {
	if !c.isLost() {
		return Never
	}

	// Against a record of a later origin there are no turns: each save of its holder would postpone them.
	at := n.now
	if c.isOlderThan(c.newest) {
		at = c.changedAt.Add(n.sessions.turn(&c.stored, n.own.current, id.holder, 0))
	}
	next, _ := n.write(&c.stored, at, Record{checkpoint: c.newest})
	return next
}
