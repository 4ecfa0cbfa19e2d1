package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"highlander/internal/hooks"
)

// MaxIdleIDs is how many ids without a holder a node remembers. Beyond that it drops those that
// have been idle for longest, with their checkpoints.
const MaxIdleIDs = 25_000

// table has the records of a node, and a log of the order in which they changed.
type table struct {
	rows        map[string]*row
	checkpoints map[string]*row // the rows that have a checkpoint
	log         []change        // sorted by seq
	seq         uint64          // of the newest change
	evictAt     int             // the number of rows at which evict next looks at them
	unwritten   *idQueue        // the records that have changed since they went to the state folder, if there is one
}

type row struct {
	Record
	seq  uint64 // of its last change; zero once it is evicted
	from Stream // the other end of this stream has the same record
}

type change struct {
	seq uint64
	row *row
}

func (c change) isCurrent() bool { return c.seq == c.row.seq }

func newTable() *table {
	return &table{rows: map[string]*row{}, checkpoints: map[string]*row{}, evictAt: MaxIdleIDs + 1}
}

// trackUnwritten returns a queue that gets the ID of each record that changes from now on.
func (t *table) trackUnwritten() *idQueue {
	t.unwritten = &idQueue{has: map[string]bool{}}
	return t.unwritten
}

// get returns the record of an id, which is empty if there is none.
func (t *table) get(id string) Record {
	if r := t.rows[id]; r != nil {
		return r.Record
	}
	return Record{ID: id}
}

// topToken returns the highest token that has saved a checkpoint of an id or has been released, or zero.
func (t *table) topToken(id string) (token uint64) {
	for _, end := range t.get(id).Ends {
		token = max(token, end.Token)
	}
	for slot := range hooks.NumSlots {
		if r := t.checkpoints[recordID(id, slot)]; r != nil {
			token = max(token, r.Checkpoint.Token)
		}
	}
	return token
}

// checkpointBatches iterates over all checkpoints, as records without a history, in batches that fit
// into a message.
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

// merge merges a record into the table. from is the stream on which it arrived, or zero.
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

// mergeQuietly merges a record that the other end of the stream learns in another way, so the
// change need not be sent there.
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

// split returns the changes up to and including seq, and those after it.
func (t *table) split(seq uint64) (upTo, after []change) {
	i, _ := slices.BinarySearchFunc(t.log, seq+1, func(c change, seq uint64) int { return cmp.Compare(c.seq, seq) })
	return t.log[:i], t.log[i:]
}

// page returns up to PageSize changes after seq. next continues with the following page, and is zero
// if there is none.
func (t *table) page(seq uint64) (changes []change, next uint64) {
	_, changes = t.split(seq)
	if len(changes) <= PageSize {
		return changes, 0
	}
	return changes[:PageSize], changes[PageSize-1].seq
}

// compact drops the changes that later ones have replaced, if there are many.
func (t *table) compact() {
	if len(t.log) > 2*len(t.rows)+1000 {
		t.log = slices.DeleteFunc(t.log, func(c change) bool { return !c.isCurrent() })
	}
}

// evict drops the idle records beyond MaxIdleIDs. It looks at all records, so it waits until the
// table has grown by a tenth. A job's checkpoint is dropped together with the record of its id.
func (t *table) evict(isClaimed func(id string) bool) {
	if len(t.rows) < t.evictAt {
		return
	}

	type idleID struct {
		id        string
		changedAt int64
	}
	var idle []idleID
	for _, r := range t.rows {
		switch id, slot := parseRecordID(r.ID); {
		case r.isOpen() || isClaimed(id):
		case slot == hooks.MainSlot:
			idle = append(idle, idleID{id, r.changedAt()})
		case t.rows[id] == nil: // only the job's checkpoint is known, so the id counts as the oldest
			idle = append(idle, idleID{id: id})
		}
	}
	if len(idle) > MaxIdleIDs {
		slices.SortFunc(idle, func(a, b idleID) int {
			return cmp.Or(cmp.Compare(b.changedAt, a.changedAt), strings.Compare(a.id, b.id))
		})
		for _, oldest := range idle[MaxIdleIDs:] {
			t.drop(oldest.id)
		}
	}
	t.evictAt = len(t.rows) + len(t.rows)/10
}

// drop removes the records of an id.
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
