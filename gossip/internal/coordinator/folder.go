package coordinator

import (
	"maps"
	"slices"
	"time"

	"highlander/internal/hooks"
)

// A node with a state folder writes each record that changes, and merges the folder's records into
// its table when it starts again. Only the confirmation of a save waits for the disk.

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

// folder is the progress of writing to the state folder. A record whose newest version may be
// missing from the disk is in table.unwritten or in writing.
type folder struct {
	optional bool // a failed write does not fail a save

	writing map[string]bool // the IDs in the Write that is under way; nil if there is none
	waits   []folderWait    // the oldest first
	failing bool            // the last Write has failed
	dueAt   time.Duration   // of the next Write that no save waits for; never if there is nothing to write

	node      NodeState // as in the last Write that had one
	nodeStale bool      // it has to be written again
}

// folderWait is something to do when the current version of a record is on the disk.
type folderWait struct {
	id      string
	until   time.Duration // then done is called anyway
	done    func(error)
	covered bool        // the Write that is under way has that version
	shown   *Checkpoint // if not nil, Inspect shows it meanwhile
}

// idQueue is a set of IDs in the order of their arrival. A nil queue stays empty.
type idQueue struct {
	order []string // may also have IDs that were removed
	has   map[string]bool
}

func (q *idQueue) add(id string) {
	if q != nil && !q.has[id] {
		q.has[id] = true
		q.order = append(q.order, id)
	}
}

// moveTo moves up to limit of the oldest IDs into a set.
func (q *idQueue) moveTo(set map[string]bool, limit int) {
	for ; len(q.order) > 0 && limit > 0; q.order = q.order[1:] {
		if id := q.order[0]; q.has[id] {
			delete(q.has, id)
			set[id] = true
			limit--
		}
	}
}

// writeOwnSave calls done when a save of this node is on its disk, or with the reason why it is not.
func (n *Node) writeOwnSave(id string, done func(error)) {
	n.awaitWrite(folderWait{id: id, until: never, done: func(err error) {
		if err == nil || n.folder.optional {
			done(nil)
		} else {
			done(hooks.DiskError{Err: err})
		}
	}})
}

// writeCopy calls done when this node has done what it can to keep a save that it is to confirm. A
// failure is no reason to fail the save, since the holder writes it, too. Until then, Inspect shows
// the earlier checkpoint: "cron pause" takes what Inspect shows for saved.
func (n *Node) writeCopy(id string, earlier Checkpoint, done func()) {
	n.awaitWrite(folderWait{id: id, until: n.clock.now + SlowWrite, shown: &earlier, done: func(error) { done() }})
}

// shownCheckpoint returns the checkpoint of a record for Inspect.
func (n *Node) shownCheckpoint(r Record) Checkpoint {
	if n.folder != nil {
		for _, w := range n.folder.waits {
			if w.shown != nil && w.id == r.ID {
				return *w.shown
			}
		}
	}
	return r.Checkpoint
}

// nextWrite returns the records that saves wait for, and up to limit others.
func (n *Node) nextWrite(limit int) *Write {
	f, unwritten := n.folder, n.table.unwritten
	ids := map[string]bool{}
	for i := range f.waits {
		f.waits[i].covered = true
		ids[f.waits[i].id] = true
		delete(unwritten.has, f.waits[i].id)
	}
	unwritten.moveTo(ids, limit)

	w := new(Write)
	for _, id := range slices.Sorted(maps.Keys(ids)) {
		if r := n.table.rows[id]; r != nil {
			w.Records = append(w.Records, r.Record)
		} else {
			w.Dropped = append(w.Dropped, id)
		}
	}

	others := n.otherFolders()
	if len(unwritten.has) > 0 { // what a node has sent before it left may not be on this disk yet
		others = sortedFolders(append(others, f.node.Others...))
	}
	if f.nodeStale || !slices.Equal(others, f.node.Others) {
		state := NodeState{Clock: max(n.Clock(), int64(n.list.topToken)), Others: others}
		f.node, f.nodeStale, w.Node = state, false, &state
	}
	f.writing = ids
	return w
}

// endWaits ends some of the waits, each with the error of its record.
func (f *folder) endWaits(isOver func(folderWait) bool, errs map[string]error) {
	var over []folderWait
	f.waits = slices.DeleteFunc(f.waits, func(w folderWait) bool {
		if isOver(w) {
			over = append(over, w)
		}
		return isOver(w)
	})
	for _, w := range over {
		w.done(errs[w.id])
	}
}
