package coordinator

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"highlander"
	"highlander/internal/hooks"
)

// addWithoutJobs starts a node that the others take for one of release 0.2.
func (f *fleet) addWithoutJobs() *process {
	p := f.add()
	p.noJobs = true
	for _, q := range f.processes() { // the open streams were greeted as those of the current release
		q.input(q.node.disconnect)
	}
	f.pass(sec)
	return p
}

func (f *fleet) failsAsUnsupported(key callKey) {
	f.t.Helper()
	if err := f.await(key).Err; !errors.Is(err, errors.ErrUnsupported) || !strings.Contains(err.Error(), "upgrade") {
		f.t.Errorf("the call returns %v", err)
	}
}

func TestJobCheckpointFailsUnderACoordinatorOfRelease02(t *testing.T) {
	f := newFleet(t, 2)
	old, b := f.addWithoutJobs(), f.add()
	f.queue(b)
	f.save(b, "state")

	f.slot = hooks.JobSlot
	f.failsAsUnsupported(f.startLoad(b))
	f.failsAsUnsupported(f.startSave(b, "refused"))
	old.kill()
	f.pass(moment)
	f.save(b, "cursor")

	f.slot = hooks.MainSlot
	f.loads(b, "state")
}

func TestPendingJobSaveFailsWhenRelease02BecomesTheCoordinator(t *testing.T) {
	f := newFleet(t, 3)
	a, _, c := f.add(), f.addWithoutJobs(), f.add()
	f.queue(c)
	f.save(c, "state")

	f.slot = hooks.JobSlot
	a.kill()
	f.failsAsUnsupported(f.startSave(c, "cursor"))

	f.slot = hooks.MainSlot
	f.loads(c, "state")
}

func TestJobCheckpointOutlastsACoordinatorOfRelease02(t *testing.T) {
	f := newFleet(t, 2)
	f.slot = hooks.JobSlot
	a, old := f.add(), f.addWithoutJobs()
	f.queue(a)
	f.save(a, "cursor")
	a.kill()
	f.pass(moment)

	c := f.add()
	old.kill()
	f.pass(moment)
	f.queue(c)
	f.loads(c, "cursor")
}

// The other side has saved later, and with a higher token.
func TestJobCheckpointOfTheSurvivorWinsWhenANetsplitHealsUnderRelease02(t *testing.T) {
	f := newFleet(t, 4)
	f.slot, f.split = hooks.JobSlot, true
	a, old, c, d := f.add(), f.addWithoutJobs(), f.add(), f.add()
	f.queue(c, d)
	f.save(c, "kept")
	f.divide(3)
	f.pass(40 * sec) // the smaller side waits
	f.save(d, "lost")
	a.kill()
	f.pass(sec)
	f.heal()
	f.pass(5 * sec)

	c.kill()
	old.kill()
	f.pass(sec)
	f.queue(d)
	f.loads(d, "kept")
}

func TestHolderGetsATokenAboveThatOfAForeignJobCheckpoint(t *testing.T) {
	n, s, token := withHolder(t)
	foreign := token + 1000
	n.Receive(s, Message{Records: []Record{checkpointRecord("id", hooks.JobSlot, Checkpoint{Token: foreign})}})
	n.Ready()
	if renewed := n.list.holderOf("id").Token; renewed <= foreign {
		t.Errorf("the holder has token %d, and the checkpoint %d", renewed, foreign)
	}
}

func TestLoadOfAMissingJobCheckpointStoresNothing(t *testing.T) {
	f := newFleet(t, 1)
	f.slot = hooks.JobSlot
	a := f.add()
	f.queue(a)
	f.loads(a, "")
	if got := len(a.node.table.rows); got != 1 {
		t.Errorf("there are %d records", got)
	}
}

func TestJobCheckpointIsEvictedWithItsID(t *testing.T) {
	table := newTable()
	idle := func(id string, since int64) { table.merge(Record{ID: id, Ends: []End{{Node: "a", Time: since}}}, 0) }
	for _, id := range manyIDs("tenant", MaxIdleIDs-1) {
		idle(id, 2)
	}
	idle("recent", 3)
	idle("old", 1)
	idle("claimed", 1)
	table.merge(Record{ID: "held", Last: LastLease{Node: "a", Stamp: 1}}, 0)
	kept := map[string]bool{"recent": true, "claimed": true, "held": true, "old": false, "unknown": false}
	for id := range kept {
		table.merge(checkpointRecord(id, hooks.JobSlot, Checkpoint{Token: 1}), 0)
	}

	table.evict(func(id string) bool { return id == "claimed" })
	for id, want := range kept {
		if got := table.topToken(id) != 0; got != want {
			t.Errorf("the job's checkpoint of %s is kept: %t, want %t", id, got, want)
		}
	}
	if slices.ContainsFunc(manyIDs("tenant", MaxIdleIDs-1), func(id string) bool { return table.rows[id] == nil }) {
		t.Error("a job's checkpoint has displaced an id")
	}
}

// Release 0.2 evicts the idle records with the lowest changedAt, and lists those that have an End.
func TestRecordOfAJobCheckpointSuitsRelease02(t *testing.T) {
	f := newFleet(t, 2)
	f.slot = hooks.JobSlot
	a := f.add()
	f.queue(a)
	f.save(a, "cursor")
	a.node.roundAt = never

	b := f.add()
	r := b.node.table.get(recordID("id", hooks.JobSlot))
	if r.changedAt() <= b.node.Clock() || r.isOpen() || len(r.Ends) > 0 || highlander.ValidateID(r.ID) == nil {
		t.Errorf("a new node gets the record %+v", r)
	}
}
