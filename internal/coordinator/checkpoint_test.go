package coordinator

import (
	"errors"
	"testing"

	"highlander"
)

func (f *fleet) startSave(p *process, data string) (key callKey) {
	p.input(func() { key = callKey{p, p.node.Save(p.wants["id"].number, []byte(data))} })
	return key
}

func (f *fleet) startLoad(p *process) (key callKey) {
	p.input(func() { key = callKey{p, p.node.Load(p.wants["id"].number)} })
	return key
}

// await returns at the very moment at which a call has its result.
func (f *fleet) await(key callKey) Result {
	f.t.Helper()
	for until := f.now + 10*sec; ; {
		if result, ok := f.results[key]; ok {
			return result
		}
		if !f.next(until) {
			f.t.Fatal("the call does not return")
		}
	}
}

func (f *fleet) save(p *process, data string) {
	f.t.Helper()
	if err := f.await(f.startSave(p, data)).Err; err != nil {
		f.t.Fatal(err)
	}
}

func (f *fleet) loads(p *process, want string) {
	f.t.Helper()
	if result := f.await(f.startLoad(p)); result.Err != nil || string(result.Data) != want {
		f.t.Errorf("%s loads %q, %v; want %q", p.name, result.Data, result.Err, want)
	}
}

func TestSaveOfTheCoordinatorWaitsForASecondNode(t *testing.T) {
	f := newFleet(t, 2)
	a, b := f.add(), f.add()
	f.queue(a, b)
	f.loads(a, "")
	f.save(a, "1")
	if got := string(b.node.table.get("id").Checkpoint.Data); got != "1" {
		t.Errorf("when the save returns, the other node has %q", got)
	}
	a.kill()
	f.pass(moment)
	f.loads(b, "1")
}

func TestSaveGoesAroundAFrozenStandby(t *testing.T) {
	f := newFleet(t, 3)
	a, b, _ := f.add(), f.add(), f.add()
	f.queue(a, b)
	b.frozen = true
	began := f.now
	f.save(a, "1")
	if took := f.now - began; took > 2*confirmRetry {
		t.Errorf("the save took %v", took)
	}
}

func TestSaveOfTheOnlyNodeReturns(t *testing.T) {
	f := newFleet(t, 1)
	a := f.add()
	f.queue(a)
	f.save(a, "1")
	f.release(a, "id", highlander.Condition{})
	f.queue(a)
	f.loads(a, "1")
}

// Only the last holder has the save, and it no longer claims the id.
func TestLoadWaitsForTheCheckpointsOfAllNodes(t *testing.T) {
	f := newFleet(t, 3)
	a, b, c := f.add(), f.add(), f.add()
	f.queue(c)
	f.save(c, "1")
	a.kill()
	f.release(c, "id", highlander.Condition{})
	b.input(func() { f.claim(b, "id", highlander.Placement{}) })
	for f.holderOf("id") != b {
		f.next(never)
	}
	f.loads(b, "1")
}

func TestSaveIsRepeatedForTheNextCoordinator(t *testing.T) {
	f := newFleet(t, 3)
	a, _, c := f.add(), f.add(), f.add()
	f.queue(c)
	a.kill()
	f.save(c, "1")
	if got := string(f.status("id").Checkpoint); got != "1" {
		t.Errorf("Inspect shows the checkpoint %q", got)
	}
}

func TestHolderThatWasReplacedCannotSave(t *testing.T) {
	f := newFleet(t, 2)
	f.split = true
	a, b := f.add(), f.add()
	f.queue(b, a)
	f.save(b, "1")
	b.frozen = true
	f.pass(10 * sec)
	f.loads(a, "1")
	b.wake()
	if err := f.await(f.startSave(b, "late")).Err; !errors.Is(err, highlander.ErrConflict) {
		t.Errorf("the save of the earlier holder returns %v", err)
	}
	f.loads(a, "1")
}

// The other side has saved later, and with a higher token.
func TestCheckpointOfTheSurvivingHolderWinsAfterANetsplit(t *testing.T) {
	f := newFleet(t, 3)
	f.split = true
	a, b, c := f.add(), f.add(), f.add()
	f.queue(b, c, a)
	f.save(b, "kept")
	f.divide(2)
	f.pass(10 * sec)
	f.save(c, "lost")
	f.heal()
	f.pass(5 * sec)
	b.kill()
	f.pass(moment)
	f.loads(a, "kept")
}

func TestCheckpointsFailAtOnceUnderACoordinatorOfTheFirstRelease(t *testing.T) {
	f := newFleet(t, 2)
	old, b := f.addAs(true), f.add()
	f.queue(b)
	for _, key := range []callKey{f.startLoad(b), f.startSave(b, "1")} {
		if err := f.results[key].Err; !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("the call returns %v", err)
		}
	}
	old.kill()
	f.pass(moment)
	f.save(b, "2")
}

func TestSaveDoesNotWaitForAFollowerOfTheFirstRelease(t *testing.T) {
	f := newFleet(t, 2)
	a, old := f.add(), f.addAs(true)
	f.queue(a, old)
	f.save(a, "1")
	f.loads(a, "1")
}
