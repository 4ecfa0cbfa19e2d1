package leasing

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"highlander"
)

// A checkpoint is a record of its own, with the data and the token of its last writer. Before a
// holder loads or saves, it writes its own token with the data unchanged. Any delayed write of
// an earlier holder then fails on the revision, and a holder that sees a higher token gives up.

// checkpointValue is what is stored of a checkpoint. The first release parses every record that
// is no session as an id, so no field has the name of one of idValue.
type checkpointValue struct {
	Writer uint64 `json:"writer"`           // the token of the lease
	Number uint64 `json:"number"`           // of the save, within that lease; 0 before the first
	Data   string `json:"data,omitempty"`   // base64
	Format int    `json:"format,omitempty"` // release.Format; 0 means 1

	unknown unknownFields
}

func (v checkpointValue) isOlderThan(other checkpointValue) bool {
	if v.Writer != other.Writer {
		return v.Writer < other.Writer
	}
	return v.Number < other.Number
}

// checkpoint is what a node knows of the checkpoint of an id.
type checkpoint struct {
	stored
	checkpointValue
	newest checkpointValue // that this node has seen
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

func (n *Node) checkpointOf(id *idState) *checkpoint {
	if id.checkpoint == nil {
		id.checkpoint = &checkpoint{stored: newStored(checkpointPrefix+strings.TrimPrefix(id.key, idPrefix), n.now)}
	}
	return id.checkpoint
}

func (n *Node) handleCheckpointChange(r Record) {
	id := n.idState(idPrefix + strings.TrimPrefix(r.key, checkpointPrefix))
	c := n.checkpointOf(id)
	if r.revision == c.revision {
		return
	}
	c.update(r, n.now)
	c.checkpointValue = r.checkpoint
	if r.revision != "" && r.unreadable == nil && !c.isOlderThan(c.newest) {
		c.newest = r.checkpoint
	}
	n.markChanged(id)
}

// Save starts to save the checkpoint of a granted claim. Ready.Completed reports the result.
func (n *Node) Save(number ClaimID, data []byte) OperationID {
	return n.startOperation(number, &operation{isSave: true, data: base64.StdEncoding.EncodeToString(data)})
}

// Load starts to load the checkpoint of a granted claim. Ready.Completed reports the result.
func (n *Node) Load(number ClaimID) OperationID { return n.startOperation(number, &operation{}) }

func (n *Node) startOperation(number ClaimID, op *operation) OperationID {
	n.lastOperation++
	op.number = n.lastOperation
	op.claim = n.claims[number]
	if op.claim == nil {
		n.ready.Completed = append(n.ready.Completed, Completion{Operation: op.number, Err: highlander.ErrLeaseLost})
		return op.number
	}

	id := op.claim.id
	n.checkpointOf(id)
	id.operations = append(id.operations, op)
	n.markChanged(id)
	return op.number
}

// Abandon drops an operation whose caller has given up. A Save may still take effect, but not
// after a later one.
func (n *Node) Abandon(number ClaimID, abandoned OperationID) {
	if c := n.claims[number]; c != nil {
		c.id.operations = slices.DeleteFunc(c.id.operations, func(op *operation) bool { return op.number == abandoned })
		n.markChanged(c.id)
	}
}

// updateCheckpoint completes the operations on the checkpoint of an id, in order, and restores it
// if the server has lost it.
func (n *Node) updateCheckpoint(id *idState) Instant {
	if id.checkpoint == nil {
		return Never
	}
	for len(id.operations) > 0 {
		op := id.operations[0]
		done := Completion{Operation: op.number, Err: n.refuseOperation(id, op)}
		if done.Err == nil {
			if next, pending := n.advanceOperation(id, op); pending {
				return min(next, n.expiryOf(op.claim))
			}
			if !op.isSave {
				done.Data = id.checkpoint.newest.bytes()
			}
		}
		id.operations = slices.Delete(id.operations, 0, 1)
		n.ready.Completed = append(n.ready.Completed, done)
	}
	return n.restoreCheckpoint(id)
}

// expiryOf returns when a lease that is not renewed with the session expires.
func (n *Node) expiryOf(c *claim) Instant {
	if c.end == 0 {
		return Never
	}
	return c.end
}

func (n *Node) refuseOperation(id *idState, op *operation) error {
	c := id.checkpoint
	switch {
	case id.lease != op.claim, n.now >= n.expiryOf(op.claim):
		return highlander.ErrLeaseLost
	case c.newest.Writer > op.claim.token:
		return highlander.ErrConflict
	case c.unreadable != nil && (c.newest.Writer == 0 || isNewerFormat(c.unreadable)):
		return fmt.Errorf("the record %s cannot be read: %w; delete it to start without a checkpoint", c.key, c.unreadable)
	}
	return nil
}

// advanceOperation writes what an operation needs next. It is pending until the watch shows that.
func (n *Node) advanceOperation(id *idState, op *operation) (next Instant, pending bool) {
	c, holder := id.checkpoint, op.claim
	value := c.newest
	switch {
	case value.Writer != holder.token: // shut out earlier holders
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

// restoreCheckpoint puts back the newest checkpoint that this node has seen, after a fail-over or
// a manual edit.
func (n *Node) restoreCheckpoint(id *idState) Instant {
	c := id.checkpoint
	if !c.isOlderThan(c.newest) || isNewerFormat(c.unreadable) {
		return Never
	}
	next, _ := n.write(&c.stored, c.changedAt.Add(n.turn(&c.stored, id.holder, 0)), Record{checkpoint: c.newest})
	return next
}
