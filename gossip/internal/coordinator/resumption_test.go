package coordinator

import (
	"testing"
	"time"
)

// outage is a cluster with state folders and a quorum of two that loses power. The node on port 0
// holds the id.
type outage struct {
	*fleet
	disks []*disk
	nodes map[int]*process
}

func newOutage(t *testing.T, ports ...int) *outage {
	o := &outage{fleet: newSharedFleet(t, 2)}
	o.disks = o.withDisks(5 * ms)
	o.begin(ports...)
	return o
}

func (o *outage) begin(ports ...int) {
	o.nodes = o.bootAll(ports...)
	o.queue(o.nodes[0])
	o.save(o.nodes[0], "old")
	o.pass(sec)
}

// fail saves while some disks are behind, and kills all nodes at the moment of the confirmation.
func (o *outage) fail(behind ...int) {
	for _, port := range behind {
		o.disks[port].hangs = true
	}
	o.save(o.nodes[0], "new")
	o.killAll()
}

// resumesWith starts some nodes, and reports whether they load the last save without a wait.
func (o *outage) resumesWith(ports ...int) bool {
	o.t.Helper()
	p := o.bootAll(ports...)[ports[0]]
	o.queue(p)
	key := o.startLoad(p)
	o.pass(sec)
	result, ok := o.results[key]
	if ok && string(result.Data) != "new" {
		o.t.Errorf("the nodes %v load %q, %v", ports, result.Data, result.Err)
	}
	return ok
}

func TestQuorumOfFoldersEndsTheWait(t *testing.T) {
	for _, ports := range []int{0, 10} {
		for _, back := range [][]int{{0, 10}, {20, 0}, {20, 10}} {
			o := &outage{fleet: newSharedFleet(t, 2)}
			o.ports, o.disks = ports, o.withDisks(5*ms)
			o.begin(0, 10, 20)
			o.nodes[10].kill() // its successor is no fourth host
			o.boot(10)
			o.pass(25 * sec)
			o.fail(20)
			o.bootAll(back[0]) // a second power failure changes nothing
			o.killAll()
			if !o.resumesWith(back...) {
				t.Errorf("with %d ports, the nodes %v wait", ports, back)
			}
		}
	}
}

func TestFirstSaveOfAnIDKeepsTheFoldersUpToDate(t *testing.T) {
	o := &outage{fleet: newSharedFleet(t, 2)}
	o.disks = o.withDisks(5 * ms)
	o.nodes = o.bootAll(0, 10, 20)
	o.queue(o.nodes[0])
	o.save(o.nodes[0], "new")
	o.pass(20 * ms) // for the third disk
	o.killAll()
	if !o.resumesWith(20, 10) {
		t.Error("the load waits")
	}
}

func TestFolderThatMayLackASaveIsNoPartOfAQuorum(t *testing.T) {
	for name, spoil := range map[string]func(d *disk, restore func()){
		"empty":                  func(d *disk, _ func()) { *d = disk{records: map[string]Record{}} },
		"a file is removed":      func(d *disk, _ func()) { delete(d.records, "id") },
		"restored from a backup": func(_ *disk, restore func()) { restore() },
		"written by release 0.4": func(d *disk, _ func()) { d.node.Synced = SyncMark{} },
	} {
		t.Run(name, func(t *testing.T) {
			o := newOutage(t, 0, 10, 20)
			restore := o.disks[10].backUp()
			o.pass(35 * sec)
			o.fail(20)
			spoil(o.disks[10], restore)
			for range 2 { // a restart during the wait does not make the folder up to date
				if o.resumesWith(20, 10) {
					t.Error("the load does not wait")
				}
				o.killAll()
			}
		})
	}
}

func TestFolderOnABadDiskIsNoPartOfAQuorum(t *testing.T) {
	for _, spoil := range []func(*disk){func(d *disk) { d.hangs = true }, func(d *disk) { d.err = errFull }} {
		o := newOutage(t, 0, 10, 20)
		spoil(o.disks[10])
		o.pass(35 * sec)
		o.fail(20)
		if o.resumesWith(20, 10) {
			t.Error("the load does not wait")
		}
	}
}

func TestQuorumThatWasNoMajorityEndsNoWait(t *testing.T) {
	for name, change := range map[string]func(o *outage){
		"a fourth host":  func(o *outage) { o.disks[30] = nil; o.bootAll(30) },
		"another quorum": func(o *outage) { o.quorum = 1; o.bootAll(1); o.quorum = 2 },
	} {
		o := newOutage(t, 0, 10, 20)
		change(o)
		o.fail()
		if o.resumesWith(20, 10) {
			t.Errorf("%s: the load does not wait", name)
		}
	}
}

func TestQuorumNeedsAllFoldersOfItsHosts(t *testing.T) {
	o := newOutage(t, 0, 1, 10, 11, 20)
	o.nodes[11].kill()
	o.fail(20)
	if o.resumesWith(20, 11) {
		t.Error("the load does not wait for the other folder of the host")
	}
	o.killAll()
	if !o.resumesWith(20, 11, 10) {
		t.Error("the load waits for the third host")
	}
}

func TestHostWithoutAFolderDoesNotReplaceADisk(t *testing.T) {
	o := newOutage(t, 0, 10, 20)
	o.stop(o.nodes[10], o.disks[10])
	o.disks[11] = nil
	o.bootAll(11)
	o.disks[20].delay = sec
	o.save(o.nodes[0], "new")
	if got := string(o.disks[20].records["id"].Checkpoint.Data); got != "new" {
		t.Errorf("the second disk has %q", got)
	}
}

// The migration on port 1 lists the folders of two hosts that were retired since.
func TestFolderOfAnOldMigrationCausesNoWait(t *testing.T) {
	for _, back := range [][]int{{0, 10}, {1, 0, 10}, {0, 10, 1}} {
		o := newOutage(t, 0, 1, 10, 20, 30)
		for _, port := range []int{1, 20, 30} {
			o.stop(o.nodes[port], o.disks[port])
		}
		o.pass(time.Minute)
		o.fail()
		if !o.resumesWith(back...) {
			t.Errorf("the nodes %v wait", back)
		}
	}
}

func TestNewHostGetsAllCheckpointsThoughItsNodesHaveMetFirst(t *testing.T) {
	o := newOutage(t, 0, 10)
	o.nodes[0].node.roundAt = never
	a, b := o.start(o.hosts[20], o), o.start(o.hosts[21], o)
	b.join(a)
	o.pass(moment)
	b.join(o.nodes[0])
	o.pass(moment)
	if got := string(b.node.table.get("id").Checkpoint.Data); got != "old" {
		t.Errorf("the new node has %q", got)
	}
}

// The nodes of the host that is cut off forget the other hosts, but list each other.
func TestFolderOfAHostThatIsCutOffOverrulesNoList(t *testing.T) {
	o := newOutage(t, 0, 10, 11, 20, 21)
	o.isolate(2)
	o.pass(15 * sec)
	o.nodes[11].kill()
	o.pass(2 * forgetAfter)
	o.fail()
	o.isolate()
	if o.resumesWith(20, 21, 11) {
		t.Error("the load does not wait")
	}
}

func TestFolderGetsItsMarkAfterAllRecords(t *testing.T) {
	records := newTable()
	f := newFolder(records, NodeState{}, false)
	for _, id := range manyIDs("id", backgroundBatch+1) {
		records.merge(Record{ID: id, Checkpoint: Checkpoint{Token: 1}}, 0)
	}
	for _, want := range []int64{0, 1} {
		f.checkClock(true, 0, clock{})
		if w := f.beginWrite(NodeState{Synced: SyncMark{At: 1}}, backgroundBatch); w.Node.Synced.At != want {
			t.Errorf("with %d unwritten records, the mark is %+v", f.unwritten.len(), w.Node.Synced)
		}
		f.endWrite(WriteResult{}, 0)
	}
}
