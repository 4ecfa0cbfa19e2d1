package coordinator

import (
	"maps"
	"slices"
	"time"

	"highlander/internal/hooks"
)

const (
	// SlowWrite is how long a save by another node waits for this node's state folder. After that, this node
	// counts as having stored the save, so that one hanging disk cannot stop the cluster (rule Bad disk).
	SlowWrite = 2 * time.Second

	// backgroundBatch limits the number of records in one Write, not counting the records that saves are
	// waiting for. Only one Write runs at a time, so a large Write would delay the next save.
	backgroundBatch = 32

	// backgroundDelay is the minimum delay before a changed record is written, unless a save is waiting for the
	// record. A record changes when its id passes to another node, and disk I/O at that moment would delay the
	// new holder's start.
	backgroundDelay = 10 * time.Millisecond

	// writeRetry is the delay before a failed Write is retried. The delay does not apply while a save is
	// waiting for the disk.
	writeRetry = time.Second

	// noteTimeEvery is how often an idle node writes the cluster time to its folder, at the cost of two disk
	// syncs. After a crash, the leases that the folder shows as running are assumed to have ended at the last
	// time written.
	noteTimeEvery = 10 * time.Second
)

// NodeState is what a state folder stores besides the records.
type NodeState struct {
	Clock  int64       // the cluster time of the write; at least as high as every token that the node knew
	Others []FolderRef // the folders of other nodes, which may contain newer checkpoints
	Synced SyncMark    `json:",omitzero"`
}

// stoppedAt returns the latest cluster time at which the folder's node is known to have been running. It also
// looks at the folder's records, which may have been written after the NodeState.
func (s NodeState) stoppedAt(records []Record) int64 {
	at := s.Clock
	for _, r := range records {
		at = max(at, r.Last.Stamp, int64(r.Checkpoint.Token))
		if len(r.Ends) > 0 {
			at = max(at, r.Ends[0].Time)
		}
	}
	return at
}

// Write is a batch of changes that the driver must write to the state folder. The driver calls Node.Written
// when the batch is durable or has failed. Until then, Ready does not return another Write.
type Write struct {
	Records []Record
	Dropped []string   // the IDs of records to delete
	Node    *NodeState // if not nil, write it last, and only if all Records were written
}

// WriteResult says which parts of a Write have failed.
type WriteResult struct {
	Records map[string]error // by record ID, including the IDs in Write.Dropped
	Node    error
}

// folder schedules the writes of the table to the state folder. Changed records are written in the
// background; only the confirmation of a save waits for the disk (rule On disk).
type folder struct {
	table    *table
	optional bool // a failed write does not fail a save

	// If the newest version of a record may not be on disk, its ID is in one of these two sets.
	unwritten *idQueue        // the table adds the ID of each record that changes
	writing   map[string]bool // the IDs in the Write in progress; nil if no Write is in progress

	// The saves that wait for the disk, oldest first. All timedWaits have the same time limit, so that order
	// is also the order of their deadlines.
	ownWaits   []folderWait // saves of this node's own leases, which wait without a limit
	timedWaits []folderWait // saves stored as coordinator or follower, which wait at most SlowWrite

	failing bool          // the last Write has failed
	skipped bool          // no save waits until the Write in progress has ended: see Node.SkipFolder
	dueAt   time.Duration // when the next background Write is due; set to never while there is nothing to write

	state      NodeState // the NodeState most recently put into a Write
	stateStale bool      // the next Write must include a NodeState
}

// folderWait is a save that waits until the current version of its record is on disk.
type folderWait struct {
	id      string // the ID of the record
	save    waitingSave
	until   time.Duration // when the wait times out
	covered bool          // the Write in progress contains the version that the save waits for
}

// waitingSave is a save that this node is writing to disk. Its type says what this node's role in the save
// is: holderCopy, coordinatorCopy or followerCopy. Node.continueSave uses the type to choose what to do after
// the write.
//
// The holder waits for its disk without a time limit, and a write error fails the save. The coordinator and
// the followers wait for at most SlowWrite, and their write errors do not fail the save.
type waitingSave interface {
	deadline(now time.Duration) time.Duration
}

// holderCopy is a save by one of this node's leases. The coordinator has already confirmed the save, and only
// the write to this node's disk remains.
type holderCopy struct {
	requests          *leaseRequests
	recordID          string
	claim, seq, token uint64
}

// coordinatorCopy is a save that this node has applied to its table as the coordinator.
type coordinatorCopy struct {
	number  uint64     // the key of the save in confirmations.saves
	earlier Checkpoint // the checkpoint that the save replaces
}

// followerCopy is a save that the coordinator has asked this node to store.
type followerCopy struct {
	stream  Stream
	confirm []uint64 // the save numbers to send back in Message.Confirm after the write
}

func (holderCopy) deadline(time.Duration) time.Duration { return never }

func (coordinatorCopy) deadline(now time.Duration) time.Duration { return now + SlowWrite }

func (followerCopy) deadline(now time.Duration) time.Duration { return now + SlowWrite }

// newFolder returns the folder for a table whose current records are all on disk.
func newFolder(t *table, state NodeState, optional bool) *folder {
	return &folder{table: t, optional: optional, unwritten: t.trackUnwritten(), state: state, dueAt: never}
}

// catchUp schedules a write of each record of the table that differs from the stored records.
func (f *folder) catchUp(stored []Record) {
	isStored := map[string]bool{}
	for _, r := range stored {
		isStored[r.ID] = f.table.get(r.ID).equal(r)
	}
	for _, id := range slices.Sorted(maps.Keys(f.table.rows)) {
		if !isStored[id] {
			f.unwritten.add(id)
		}
	}
}

// await registers a save as waiting until the record with the given id is written. It returns false, and
// registers nothing, if the record is already on disk, or the folder is skipped.
func (f *folder) await(id string, save waitingSave, now time.Duration) bool {
	isUnwritten := f.unwritten.has[id]
	if f.skipped || !isUnwritten && !f.writing[id] {
		return false
	}
	w := folderWait{id: id, save: save, until: save.deadline(now), covered: !isUnwritten}
	if w.until == never {
		f.ownWaits = append(f.ownWaits, w)
	} else {
		f.timedWaits = append(f.timedWaits, w)
	}
	return true
}

// takeTimedOut removes and returns the waits that have timed out. Every Ready calls it, and timedWaits is
// sorted by deadline, so it looks only at the front of that slice.
func (f *folder) takeTimedOut(now time.Duration) (over []folderWait) {
	for len(f.timedWaits) > 0 && now >= f.timedWaits[0].until {
		over = append(over, f.timedWaits[0])
		f.timedWaits[0] = folderWait{} // lets the garbage collector free coordinatorCopy.earlier
		f.timedWaits = f.timedWaits[1:]
	}
	return over
}

// skip removes and returns all waits, and accepts no new ones until the Write in progress has ended.
func (f *folder) skip() (over []folderWait) {
	over = slices.Concat(f.timedWaits, f.ownWaits)
	f.timedWaits, f.ownWaits, f.skipped, f.failing = nil, nil, true, true
	return over
}

// takeCovered removes and returns the waits whose records are in the Write in progress.
func (f *folder) takeCovered() (over []folderWait) {
	take := func(w folderWait) bool {
		if w.covered {
			over = append(over, w)
		}
		return w.covered
	}
	f.ownWaits = slices.DeleteFunc(f.ownWaits, take)
	f.timedWaits = slices.DeleteFunc(f.timedWaits, take)
	return over
}

// replacedCheckpoints returns, by record ID, the old checkpoint of each record whose new checkpoint the
// coordinator is still writing to disk. f may be nil.
//
// Inspect shows these old checkpoints until the write is done. A caller such as `highlander cron pause` can
// therefore rely on a checkpoint being saved as soon as Inspect shows it.
func (f *folder) replacedCheckpoints() map[string]Checkpoint {
	if f == nil {
		return nil
	}
	replaced := map[string]Checkpoint{}
	for _, w := range slices.Backward(f.timedWaits) {
		if save, ok := w.save.(coordinatorCopy); ok {
			replaced[w.id] = save.earlier
		}
	}
	return replaced
}

// checkClock schedules a write of NodeState.Clock after each new token, and every noteTimeEvery. After a
// restart, the cluster time continues from the stored value, so that tokens keep growing (rule Stored clock).
func (f *folder) checkClock(wasGranted bool, topToken uint64, clk clock) {
	hasNewToken := wasGranted || int64(topToken) > f.state.Clock
	if hasNewToken || clk.cluster()-f.state.Clock >= int64(noteTimeEvery) {
		f.stateStale = true
	}
}

// checkMark schedules a write of NodeState.Synced if the given mark should replace the SyncMark on disk. A
// SyncMark states that the folder contains all records, so it must be written with the last of them.
// checkMark therefore waits until all unwritten records fit into one Write.
func (f *folder) checkMark(mark SyncMark) {
	if f.unwritten.len() <= backgroundBatch && mark.supersedes(f.state.Synced) {
		f.stateStale = true
	}
}

// shouldWrite reports whether the next Write is due. The callback computes the current NodeState.Others. That is
// too expensive for every Ready, so shouldWrite uses the callback only if nothing else needs writing.
func (f *folder) shouldWrite(others func() []FolderRef, now time.Duration) bool {
	if f.writing != nil {
		return false
	}
	isUpToDate := f.unwritten.len() == 0 && !f.stateStale && slices.Equal(others(), f.state.Others)
	if isUpToDate {
		f.dueAt = never
	} else if f.dueAt == never {
		f.dueAt = now + backgroundDelay
	}
	return now >= f.dueAt || len(f.ownWaits)+len(f.timedWaits) > 0
}

// beginWrite returns the next Write. The Write contains the records that saves are waiting for, and up to
// limit other changed records. It also contains the given state if the NodeState on disk is out of date.
func (f *folder) beginWrite(state NodeState, limit int) *Write {
	f.writing = map[string]bool{}
	for _, waits := range [][]folderWait{f.ownWaits, f.timedWaits} {
		for i, w := range waits {
			waits[i].covered = true
			f.writing[w.id] = true
			f.unwritten.remove(w.id)
		}
	}
	f.unwritten.moveTo(f.writing, limit)

	w := new(Write)
	for _, id := range slices.Sorted(maps.Keys(f.writing)) {
		if r := f.table.rows[id]; r != nil {
			w.Records = append(w.Records, r.Record)
		} else {
			w.Dropped = append(w.Dropped, id)
		}
	}

	// While records remain unwritten, do not remove any folder from Others. Those records may have come from a
	// node that has since shut down or died, whose folder then has their only copy on disk. If this node crashes
	// now, it must wait for that folder after its restart.
	if f.unwritten.len() > 0 {
		state.Others = sortedFolders(append(state.Others, f.state.Others...))
	}
	if f.unwritten.len() > 0 || state.Synced.At == 0 {
		state.Synced = f.state.Synced
	}
	// Include the NodeState if the written copy is out of date. In particular, an id's first checkpoint must go
	// into the same Write as the new count of checkpoints in state.Synced, because Node.Restore discards a
	// SyncMark whose count differs from the number of checkpoints in the folder.
	if f.stateStale || state.Synced.supersedes(f.state.Synced) || !slices.Equal(state.Others, f.state.Others) {
		f.state, f.stateStale = state, false
		w.Node = new(state)
	}
	return w
}

// endWrite handles the result of the Write in progress, and returns the waits whose records were in it.
func (f *folder) endWrite(result WriteResult, now time.Duration) []folderWait {
	for _, id := range slices.Sorted(maps.Keys(result.Records)) {
		f.unwritten.add(id)
	}
	f.writing, f.skipped = nil, false
	f.failing = len(result.Records) > 0 || result.Node != nil
	if f.failing {
		f.stateStale, f.dueAt = true, now+writeRetry
		// A SyncMark states that all records are on disk. That may be false after a failed Write, so discard
		// it.
		f.state.Synced = SyncMark{}
	}
	return f.takeCovered()
}

// saveError converts err, the result of writing a record, to the result of the save that waited for the
// record. If the folder is optional, the save succeeds despite an error.
func (f *folder) saveError(err error) error {
	if err == nil || f.optional {
		return nil
	}
	return hooks.DiskError{Err: err}
}

// lastWrite returns a final Write with everything that may not be on disk yet. That includes the records of
// the Write in progress, which may still fail.
func (f *folder) lastWrite(state NodeState) Write {
	for id := range f.writing {
		f.unwritten.add(id)
	}
	f.stateStale = true
	return *f.beginWrite(state, f.unwritten.len())
}
