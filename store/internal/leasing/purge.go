package leasing

import (
	"slices"
	"time"

	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

// This file implements rule Purge, which deletes the records of a forgotten id after a week.
//
// The week is not measured by the time of day, which may be wrong, nor by one node, which may restart daily.
// The nodes count hours in the purge record instead. A node that has seen that record unchanged for an hour
// adds one, and then sweeps the forgotten ids. Each id passes through these steps:
//
//  1. The purge record gets a token that is at least the id's. Every later lease exceeds that token.
//  2. Each record of the id is marked with the current hour. The mark tells all nodes that the deletion of a
//     checkpoint is no loss.
//  3. When all marks are a week old, the checkpoints are deleted.
//  4. The id's own record is deleted last, because a checkpoint without it would never be swept.
//
// Each write is a compare-and-swap, and the token of a new lease voids the marks.

const (
	// DefaultRetention is how long the records of a forgotten id are kept. With a shorter Config.Retention, an
	// "hour" shrinks in proportion.
	DefaultRetention = retentionHours * time.Hour
	retentionHours   = 7 * 24

	// A sweep writes in small batches, so that it does not delay hand-overs. The batches are far apart, because
	// a deletion can make each node that polls read all records.
	purgeBatchSize      = 100
	purgeBatchesPerHour = 360
)

// purgeID names the purge record. It is the record of a hidden id that never has a holder.
var purgeID = hooks.HiddenID("purge", "")

// purgeValue is the part of an idValue that only the purge record has.
type purgeValue struct {
	Hour    uint64 `json:"hour"`
	Sweeper string `json:"sweeper"` // the name of the node that has counted the last hour

	// OldNodeHour is the last hour in which a node without sessionValue.Purges was seen. It would write deleted
	// checkpoints back, and may only be cut off, so the week starts again.
	OldNodeHour uint64 `json:"old_node_hour,omitempty"`
}

// expiry marks a record for deletion.
type expiry struct {
	Token uint64 `json:"token"` // the mark applies only while this is the id's Token, or the checkpoint's Writer
	Hour  uint64 `json:"hour"`  // the purgeValue.Hour at which the record was marked
}

func (v *idValue) isExpiring() bool { return v.Forgotten && v.Expiry.Token == v.Token }

func (v checkpointValue) isExpiring() bool { return v.Expiry.Hour != 0 && v.Expiry.Token == v.Writer }

// purger tracks when this node counts an hour, sweeps, and frees memory.
type purger struct {
	record *idState // the purge record
	hour   time.Duration

	countAt, sweepAt, dropAt Instant
	sawOldNode               bool // purgeValue.OldNodeHour may not show that yet
}

func newPurger(ids idTable, retention time.Duration, now Instant) purger {
	hour := retention / retentionHours
	return purger{record: ids.getByName(purgeID, now), hour: hour, countAt: now.Add(hour), sweepAt: Never, dropAt: now.Add(hour)}
}

func (p *purger) noteSession(v sessionValue) {
	// A placeholder has no node (rule Missing). An ended session can stay for as long as an id names it.
	p.sawOldNode = p.sawOldNode || v.Node != "" && !v.Ended && !v.Purges
}

// noteRecord is called when the purge record has changed. ownNode must be this node's name.
func (p *purger) noteRecord(ownNode string, now Instant) {
	p.countAt, p.sweepAt = now.Add(p.hour), Never
	if p.record.Purge.Sweeper == ownNode {
		p.sweepAt = now
	}
}

// hasSkipped reports whether so many hours were counted since this node saw the given hour that an id may have
// been marked and deleted meanwhile. Half a week leaves a margin for a restored backup, which sets the count back.
func (p *purger) hasSkipped(seenHour uint64) bool {
	return p.record.Purge.Hour > seenHour+retentionHours/2
}

// isMarked reports whether a mark is valid for a record with the given token. A mark from the future shows that
// the purge record was lost or set back.
func (p *purger) isMarked(e expiry, token uint64) bool {
	return e.Hour != 0 && e.Token == token && e.Hour <= p.record.Purge.Hour
}

// isDue reports whether a week has passed since a valid mark. The hour of the mark does not count, because the mark
// may date from its end.
func (p *purger) isDue(e expiry) bool {
	return p.record.Purge.Hour > max(e.Hour, p.record.Purge.OldNodeHour)+retentionHours
}

// progress reports whether all stored records of an id are marked, and if so, whether all marks are a week old.
func (p *purger) progress(id *idState) (isMarked, isDue bool) {
	isMarked, isDue = p.isMarked(id.Expiry, id.Token), p.isDue(id.Expiry)
	for _, c := range id.checkpoints {
		if c.isStored() {
			isMarked, isDue = isMarked && p.isMarked(c.Expiry, c.Writer), isDue && p.isDue(c.Expiry)
		}
	}
	return isMarked, isDue
}

// isPurgeable reports whether the records of an id are to be deleted. It may parse a checkpoint, so check
// cheaper conditions first.
func (id *idState) isPurgeable() bool {
	if !id.Forgotten || !isGone(id.holder) {
		return false
	}
	if id.Token < max(id.topToken, id.topWriter()) { // the id has returned, and the server has lost that lease
		return false
	}
	if slices.ContainsFunc(id.checkpoints[:], func(c *checkpoint) bool { return c != nil && c.unreadable != nil }) {
		return false
	}
	main := id.checkpoints[hooks.MainSlot]
	return main == nil || !cronline.MayHavePause(main.bytes())
}

// purge counts an hour or sweeps, if that is due. It returns the time of the next check.
func (n *Node) purge() Instant {
	p := &n.purger
	if n.closing || !n.watch.isWorking(n.now) || isNewerFormat(p.record.unreadable) {
		return Never
	}

	value := p.record.idValue
	p.sawOldNode = p.sawOldNode && value.Purge.OldNodeHour != value.Purge.Hour
	if p.sawOldNode {
		value.Purge.OldNodeHour = value.Purge.Hour
		n.agenda.mark(p.record)
		return n.writeID(p.record, writeAt(n.now, value))
	}

	if n.now >= p.sweepAt {
		p.sweepAt = Never
		if n.sweep() {
			p.sweepAt = n.now.Add(max(p.hour/purgeBatchesPerHour, writeTimeout(n.config.TTL)))
		}
	}
	if n.now >= p.countAt {
		p.countAt = n.now.Add(p.hour)
		n.countHour()
	}
	return min(p.sweepAt, p.countAt)
}

// countHour adds an hour to the purge record, unless there is nothing to delete.
func (n *Node) countHour() {
	record := n.purger.record
	var topToken uint64
	for _, id := range n.ids {
		if id != record && id.Token > topToken && id.isPurgeable() {
			topToken = id.Token
		}
	}
	if topToken == 0 {
		return
	}

	value := idValue{Token: max(topToken, record.topToken), Since: record.Since, Purge: record.Purge}
	value.Purge.Hour++
	value.Purge.Sweeper = n.config.Name
	n.writeID(record, writeAt(n.now, value))
	n.agenda.mark(record)
}

// sweep queues one batch of marks and deletions, and reports whether it has found any that were due.
func (n *Node) sweep() (found bool) {
	p, limit := &n.purger, len(n.ready.Writes)+purgeBatchSize
	for _, id := range n.ids {
		if !id.Forgotten || id == p.record || id.Token > p.record.Token {
			continue
		}
		isMarked, isDue := p.progress(id)
		if isMarked && !isDue || !id.isPurgeable() {
			continue
		}

		if isMarked {
			n.deleteRecords(id)
		} else {
			n.markRecords(id)
		}
		n.agenda.mark(id)
		if found = true; len(n.ready.Writes) >= limit {
			break
		}
	}
	return found
}

func (n *Node) markRecords(id *idState) {
	p, hour := &n.purger, n.purger.record.Purge.Hour
	if value := id.idValue; !p.isMarked(id.Expiry, id.Token) {
		value.Expiry = expiry{Token: id.Token, Hour: hour}
		n.writeID(id, writeAt(n.now, value))
	}
	for _, c := range id.checkpoints {
		if c.isStored() && !p.isMarked(c.Expiry, c.Writer) {
			value := c.checkpointValue
			value.Expiry = expiry{Token: c.Writer, Hour: hour}
			n.write(&c.stored, n.now, Record{checkpoint: value})
		}
	}
}

// deleteRecords deletes the checkpoints of an id, or its own record if they are gone.
func (n *Node) deleteRecords(id *idState) {
	for _, c := range id.checkpoints {
		if c.isStored() {
			n.write(&c.stored, n.now, Record{})
		}
	}
	if !slices.ContainsFunc(id.checkpoints[:], (*checkpoint).isStored) {
		n.write(&id.stored, n.now, Record{})
	}
}

// dropPurged frees the memory of deleted ids, at most once an hour.
func (n *Node) dropPurged() {
	p := &n.purger
	if n.now < p.dropAt {
		return
	}
	p.dropAt = n.now.Add(p.hour)
	for key, id := range n.ids {
		if id != p.record && id.isVoid(n.tokenFloor, n.now) {
			n.agenda.schedule(id, Never)
			delete(n.ids, key)
		}
	}
}

// isVoid reports whether a node would act the same if it had never heard of an id.
func (id *idState) isVoid(tokenFloor uint64, now Instant) bool {
	isClaimed := len(id.waiting) > 0 || id.lease != nil || len(id.releasing) > 0
	hasCheckpoint := slices.ContainsFunc(id.checkpoints[:], func(c *checkpoint) bool { return c.isStored() || c.isLost() })
	return id.revision == "" && !isClaimed && !hasCheckpoint && id.topToken <= tokenFloor && now >= id.pausedUntil
}
