package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

// MaxIdleIDs is how many ids without a holder a node remembers. Beyond that, the node drops the ids that have
// been idle longest, together with their checkpoints.
const MaxIdleIDs = 25_000

// table stores this node's copy of all records. It also logs the order in which they changed, so that
// replication and Inspect can continue from a sequence number.
type table struct {
	rows        map[string]*row
	checkpoints map[string]*row // the subset of rows that contain a checkpoint
	log         []change        // sorted by seq
	seq         uint64          // the sequence number of the newest change
	evictAt     int             // evict does nothing until the table has this many rows
	unwritten   *idQueue        // the records still to be written to the state folder; nil without a folder
}

type row struct {
	Record
	seq uint64 // the sequence number of the row's last change; zero once the row is evicted

	// from identifies the stream on which this version of the record arrived. The record need not be sent back on
	// that stream. The field is zero if this node produced the version itself, by changing the record or by
	// merging two different versions.
	from Stream
}

type change struct {
	seq uint64
	row *row
}

func (c change) isCurrent() bool { return c.seq == c.row.seq }

func newTable() *table {
	return &table{rows: map[string]*row{}, checkpoints: map[string]*row{}, evictAt: MaxIdleIDs + 1}
}

// trackUnwritten returns a queue to which the table adds the ID of each record that changes from now on.
func (t *table) trackUnwritten() *idQueue {
	t.unwritten = &idQueue{has: map[string]bool{}}
	return t.unwritten
}

// get returns the record with the given ID, or an empty record if the table does not contain it.
func (t *table) get(id string) Record {
	if r := t.rows[id]; r != nil {
		return r.Record
	}
	return Record{ID: id}
}

// topToken returns the highest token that an id's records contain, or zero. A released lease or a checkpoint may
// have a token that no coordinator has noted in this copy.
func (t *table) topToken(id string) uint64 {
	record := t.get(id)
	token := record.TopToken
	for _, end := range record.Ends {
		token = max(token, end.Token)
	}
	for slot := range hooks.NumSlots {
		if r := t.checkpoints[recordID(id, slot)]; r != nil {
			token = max(token, r.Checkpoint.Token)
		}
	}
	return token
}

// checkpointBatches iterates over all checkpoints in batches that fit into one message. The records that it
// yields contain only the checkpoint, without the history.
func (t *table) checkpointBatches(yield func([]Record) bool) {
	const batchSize = 256
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(t.checkpoints)), batchSize) {
		records := make([]Record, len(ids))
		for i, id := range ids {
			owner, slot := parseRecordID(id)
			records[i] = checkpointRecord(owner, slot, t.get(id).Checkpoint)
		}
		if !yield(records) {
			return
		}
	}
}

// merge merges a record into the table. The last argument is the stream on which the record arrived, or zero if
// this node has created the record.
func (t *table) merge(record Record, from Stream) {
	old := t.get(record.ID)
	merged := old.merge(record)
	if merged.equal(old) {
		return
	}

	r := t.rows[record.ID]
	if r == nil {
		r = new(row)
		t.rows[record.ID] = r
	}
	if old.Checkpoint.Token == 0 && merged.Checkpoint.Token != 0 {
		t.checkpoints[record.ID] = r
	}
	if !merged.equal(record) {
		from = 0
	}
	t.seq++
	*r = row{Record: merged, seq: t.seq, from: from}
	t.log = append(t.log, change{t.seq, r})
	t.unwritten.add(r.ID)
}

// mergeQuietly is like merge, but avoids replicating the change. Use it when the node at the other end of
// stream s already knows the change, or will learn of it from another message. If the table has a row with the
// record's ID, mergeQuietly updates the row without adding to the log. Otherwise it calls merge.
func (t *table) mergeQuietly(record Record, s Stream) {
	r := t.rows[record.ID]
	if r == nil {
		t.merge(record, s)
		return
	}
	if merged := r.merge(record); !merged.equal(r.Record) {
		r.Record = merged
		t.unwritten.add(r.ID)
	}
	if r.Checkpoint.Token != 0 {
		t.checkpoints[r.ID] = r
	}
}

// split divides the log into the changes up to and including seq, and the changes after seq.
func (t *table) split(seq uint64) (upTo, after []change) {
	i, _ := slices.BinarySearchFunc(t.log, seq+1, func(c change, seq uint64) int { return cmp.Compare(c.seq, seq) })
	return t.log[:i], t.log[i:]
}

// page returns up to PageSize changes after seq. It also returns the seq to pass for the following page, or zero
// if this page is the last.
func (t *table) page(seq uint64) (changes []change, next uint64) {
	_, changes = t.split(seq)
	if len(changes) <= PageSize {
		return changes, 0
	}
	return changes[:PageSize], changes[PageSize-1].seq
}

// compact shrinks the log once most of it is obsolete. A change is obsolete if its record has changed again or
// has been evicted.
func (t *table) compact() {
	if len(t.log) > 2*len(t.rows)+1000 {
		t.log = slices.DeleteFunc(t.log, func(c change) bool { return !c.isCurrent() })
	}
}

// evict limits the number of idle ids to MaxIdleIDs, by dropping the ids that have been idle longest, the
// disposable ones first. An id is idle if no node holds it or waits for it. evict must scan the whole table, so
// after each scan it does nothing until the table has grown by a tenth.
func (t *table) evict(isClaimed func(id string) bool) {
	if len(t.rows) < t.evictAt {
		return
	}

	type idleID struct {
		id        string
		changedAt int64
		isDropped bool
	}
	var idle []idleID
	for _, r := range t.rows {
		switch id, slot := parseRecordID(r.ID); {
		case r.isOpen() || isClaimed(id):
		case slot == hooks.MainSlot:
			idle = append(idle, idleID{id: id, changedAt: r.changedAt()})
		case t.rows[id] == nil:
			// r is the extra record of a scheduled job (see slot.go), and the id's own record is missing. Only
			// that missing record could tell how long the id has been idle. Leave changedAt zero, so that r is
			// evicted first.
			idle = append(idle, idleID{id: id})
		}
	}
	if len(idle) > MaxIdleIDs {
		slices.SortFunc(idle, func(a, b idleID) int {
			return cmp.Or(cmp.Compare(b.changedAt, a.changedAt), strings.Compare(a.id, b.id))
		})
		excess := len(idle) - MaxIdleIDs
		for _, onlyDisposable := range []bool{true, false} {
			for i := len(idle) - 1; i >= 0 && excess > 0; i-- {
				if oldest := &idle[i]; !oldest.isDropped && (!onlyDisposable || t.isDisposable(oldest.id)) {
					t.drop(oldest.id)
					oldest.isDropped = true
					excess--
				}
			}
		}
	}
	t.evictAt = len(t.rows) + len(t.rows)/10
}

// isDisposable reports whether an id is forgotten and not paused, or has lost its own record.
func (t *table) isDisposable(id string) bool {
	r := t.rows[id]
	return r == nil || r.isForgotten() && !cronline.MayHavePause(r.Checkpoint.Data)
}

// drop removes the record of an id. If the id is a scheduled job, drop also removes the extra record that stores
// the job's runs (see slot.go).
func (t *table) drop(id string) {
	for slot := range hooks.NumSlots {
		if r := t.rows[recordID(id, slot)]; r != nil {
			delete(t.rows, r.ID)
			delete(t.checkpoints, r.ID)
			t.unwritten.add(r.ID)
			*r = row{}
		}
	}
}
