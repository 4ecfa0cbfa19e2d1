package coordinator

import (
	"maps"
	"slices"
	"time"

	"highlander/internal/hooks"
)

const (
	// SlowWrite is how long the saves of other nodes wait for the folder of this node. One disk that
	// hangs must not stop the whole cluster.
	SlowWrite = 2 * time.Second

	// backgroundBatch limits the records in a Write that no save waits for, so that the next save
	// does not wait long.
	backgroundBatch = 32

	// backgroundDelay is how long a change that no save waits for stays unwritten at least. It may
	// be part of a hand-over, which the work of writing would slow down.
	backgroundDelay = 10 * time.Millisecond

	// writeRetry is the pause after a failed Write. A save does not wait for its end.
	writeRetry = time.Second

	// noteTimeEvery is how often an idle node writes the time, which dates the end of the leases in
	// its folder after a crash. Each such write syncs the disk twice.
	noteTimeEvery = 10 * time.Second
)

// NodeState is what a folder has besides the records.
type NodeState struct {
	Clock  int64       // the cluster's time when it was written; no token that the node knew is higher
	Others []FolderRef // the folders that may have newer checkpoints than this one
	Synced SyncMark    `json:",omitzero"`
}

// stoppedAt returns the last cluster time at which the node of a folder is known to have run. A
// record may have been written after the NodeState.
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

// Write is a change of the folder. Call Written when it is durable or has failed. Until then, Ready
// has no other Write.
type Write struct {
	Records []Record
	Dropped []string   // the IDs of records to delete
	Node    *NodeState // if not nil, write it last, and only if all Records were written
}

// WriteResult says which parts of a Write have failed.
type WriteResult struct {
	Records map[string]error // by ID, also for Write.Dropped
	Node    error
}

// folder schedules the writes of the table to the state folder. Each record that changes is written
// in the background, and only the confirmation of a save waits for the disk.
type folder struct {
	table    *table
	optional bool // a failed write does not fail a save

	// A record whose newest version may be missing from the disk is in unwritten or in writing.
	unwritten *idQueue        // the table adds to it
	writing   map[string]bool // the IDs in the Write that is under way; nil if there is none

	// The oldest first. All waits of one list have the same time limit.
	ownWaits   []folderWait // of each holderCopy
	timedWaits []folderWait // the others

	failing bool          // the last Write has failed
	dueAt   time.Duration // of the next Write that no save waits for; never if there is nothing to write

	state      NodeState // as in the last Write that had one
	stateStale bool      // the next Write must have a NodeState
}

// folderWait is a save that waits until the current version of its record is on the disk.
type folderWait struct {
	id      string // of the record
	save    waitingSave
	until   time.Duration // when the wait times out
	covered bool          // the Write that is under way has that version
}

// waitingSave is this node's role in a save: a holderCopy, a coordinatorCopy or a followerCopy.
// Only the holder waits for its disk without a limit, and only its failure fails the save.
type waitingSave interface {
	deadline(now time.Duration) time.Duration
}

// holderCopy is a save of this node that the coordinator has confirmed.
type holderCopy struct {
	requests          *leaseRequests
	claim, seq, token uint64
}

// coordinatorCopy is a save that this node has served.
type coordinatorCopy struct {
	number  uint64     // unconfirmedSave.number
	earlier Checkpoint // the checkpoint that the save replaces
}

// followerCopy is a save that the coordinator has asked this node to store.
type followerCopy struct {
	stream  Stream
	confirm []uint64 // Message.Confirm
}

func (holderCopy) deadline(time.Duration) time.Duration { return never }

func (coordinatorCopy) deadline(now time.Duration) time.Duration { return now + SlowWrite }

func (followerCopy) deadline(now time.Duration) time.Duration { return now + SlowWrite }

// newFolder returns the folder for a table whose current records are all on the disk.
func newFolder(t *table, state NodeState, optional bool) *folder {
	return &folder{table: t, optional: optional, unwritten: t.trackUnwritten(), state: state, dueAt: never}
}

// await makes a save wait for a record. It returns false if the record is already on the disk.
func (f *folder) await(id string, save waitingSave, now time.Duration) bool {
	isUnwritten := f.unwritten.has[id]
	if !isUnwritten && !f.writing[id] {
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

// takeTimedOut removes and returns the waits that have timed out. It is called in every turn, so it
// does not look at the other waits.
func (f *folder) takeTimedOut(now time.Duration) (over []folderWait) {
	for len(f.timedWaits) > 0 && now >= f.timedWaits[0].until {
		over = append(over, f.timedWaits[0])
		f.timedWaits[0] = folderWait{} // frees the checkpoint
		f.timedWaits = f.timedWaits[1:]
	}
	return over
}

// takeCovered removes and returns the waits for the Write that is under way.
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

// replacedCheckpoints returns, by record, the checkpoints that Inspect shows while the coordinator is
// writing newer ones: "cron pause" treats what Inspect shows as saved. f may be nil.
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

// checkClock schedules a write of NodeState.Clock after each new token, and every noteTimeEvery.
func (f *folder) checkClock(wasGranted bool, topToken uint64, clk clock) {
	hasNewToken := wasGranted || int64(topToken) > f.state.Clock
	if hasNewToken || clk.cluster()-f.state.Clock >= int64(noteTimeEvery) {
		f.stateStale = true
	}
}

// checkMark schedules a write of NodeState.Synced, if the next Write brings the folder up to date.
func (f *folder) checkMark(mark SyncMark) {
	if f.unwritten.len() <= backgroundBatch && mark.supersedes(f.state.Synced) {
		f.stateStale = true
	}
}

// shouldWrite reports whether the next Write is due. It is called in every turn, so it computes
// NodeState.Others only if nothing else has changed.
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

// beginWrite returns a Write with the records that saves wait for, up to limit other records, and the
// current state if that has to be written.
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

	// The last records of a node that has left may still be unwritten, so its folder stays listed.
	if f.unwritten.len() > 0 {
		state.Others = sortedFolders(append(state.Others, f.state.Others...))
	}
	if f.unwritten.len() > 0 || state.Synced.At == 0 {
		state.Synced = f.state.Synced
	}
	// A new checkpoint invalidates the written mark, so the two go into one Write.
	if f.stateStale || state.Synced.supersedes(f.state.Synced) || !slices.Equal(state.Others, f.state.Others) {
		f.state, f.stateStale = state, false
		w.Node = new(state)
	}
	return w
}

// endWrite handles the result of the Write that was under way, and returns the waits that it ends.
func (f *folder) endWrite(result WriteResult, now time.Duration) []folderWait {
	for _, id := range slices.Sorted(maps.Keys(result.Records)) {
		f.unwritten.add(id)
	}
	f.writing = nil
	f.failing = len(result.Records) > 0 || result.Node != nil
	if f.failing {
		f.stateStale, f.dueAt = true, now+writeRetry
		f.state.Synced = SyncMark{} // it may vouch for records that have failed
	}
	return f.takeCovered()
}

// saveError returns the outcome of a save of this node whose write has ended with err.
func (f *folder) saveError(err error) error {
	if err == nil || f.optional {
		return nil
	}
	return hooks.DiskError{Err: err}
}

// lastWrite returns all that the disk may lack. It repeats the Write that is under way, which may fail.
func (f *folder) lastWrite(state NodeState) Write {
	for id := range f.writing {
		f.unwritten.add(id)
	}
	f.stateStale = true
	return *f.beginWrite(state, f.unwritten.len())
}
