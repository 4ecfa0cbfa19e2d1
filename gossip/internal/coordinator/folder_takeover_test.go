package coordinator

import (
	"slices"
	"testing"
)

// bootLocked starts a node that finds its folder locked.
func (f *fleet) bootLocked(host int) *process {
	open := f.onStart
	defer func() { f.onStart = open }()
	f.onStart = nil
	return f.boot(host)
}

func TestTakenOverFolderGetsAllRecordsThatItLacks(t *testing.T) {
	f, disks := newDurableFleet(t, 2)
	a, b := f.boot(0), f.bootLocked(1)
	f.queue(a)
	f.save(a, "1")
	f.pass(sec)
	disks[1].passTo(b)
	f.pass(sec)
	if got, want := disks[1].records["id"], b.node.table.get("id"); !got.equal(want) || string(got.Checkpoint.Data) != "1" {
		t.Errorf("the folder has %+v, and its node %+v", got, want)
	}
}

func TestAllNodesListATakenOverFolder(t *testing.T) {
	for taker := range 3 {
		f, disks := newDurableFleet(t, 3)
		var nodes []*process
		for i := range 3 {
			if i == taker {
				nodes = append(nodes, f.bootLocked(i))
			} else {
				nodes = append(nodes, f.boot(i))
			}
		}
		disks[taker].passTo(nodes[taker])
		f.pass(sec)
		for i, d := range disks {
			isTaken := func(ref FolderRef) bool { return disks[taker].ids.Has(ref.ID) }
			if i != taker && !slices.ContainsFunc(d.node.Others, isTaken) {
				t.Errorf("folder %d lists %v, but not folder %d", i, d.node.Others, taker)
			}
		}
	}
}

func TestFolderThatIsTakenOverDuringTheWaitBringsItsCheckpoints(t *testing.T) {
	f, disks := newDurableFleet(t, 2)
	a, b := f.boot(0), f.boot(1)
	f.queue(b)
	f.save(b, "old")
	f.stop(a, disks[0])
	f.save(b, "new")
	f.killAll()

	a, b = f.boot(0), f.bootLocked(1)
	f.queue(a)
	key := f.startLoad(a)
	f.pass(sec)
	disks[1].passTo(b)
	f.pass(moment)
	if result, ok := f.results[key]; !ok || string(result.Data) != "new" {
		t.Errorf("the load has returned: %t, with %q", ok, result.Data)
	}
}

// The mark counts one checkpoint, which the folder has lost. A checkpoint in the node's memory must not hide
// that loss.
func TestMarkOfATakenOverFolderIsComparedWithItsOwnRecords(t *testing.T) {
	n := New(Peer{Name: "a"}, 0, PeerTimeout)
	n.table.merge(Record{ID: "newer", Checkpoint: Checkpoint{Token: 1}}, 0)
	n.Restore(NodeState{Synced: SyncMark{At: 1, Checkpoints: 1}}, nil, false)
	if mark := n.members.self.follower.synced; mark != (SyncMark{}) {
		t.Errorf("a folder that has lost its checkpoint keeps the mark %+v", mark)
	}
}
