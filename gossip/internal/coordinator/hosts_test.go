package coordinator

import (
	"math/rand/v2"
	"slices"
	"testing"

	"highlander"
)

func TestCountHostsInAnyOrder(t *testing.T) {
	nodes := []Peer{
		{Name: "a1", Addr: "10.0.0.1:1"},
		{Name: "a2", Addr: "10.0.0.1:2"},
		{Name: "a3", Addr: "10.0.0.1:3", HostID: "a"},
		{Name: "a4", Addr: "[fd00::1]:4", HostID: "a"},
		{Name: "a5", Addr: "[fd00::1]:5"},
		{Name: "b1", Addr: "10.0.0.2:1", HostID: "b"},
		{Name: "b2", Addr: "10.0.0.2:2", HostID: "b after a reboot"},
		{Name: "c", Addr: "10.0.0.3:1"},
		{Name: "d", Addr: "10.0.0.3:2"},
	}
	random := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		random.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
		if got := CountHosts(nodes); got != 4 {
			t.Fatalf("%d hosts, want 4: %v", got, nodes)
		}
	}
}

func TestHostIDSurvivesANodeThatDropsIt(t *testing.T) {
	m := newMembers(Peer{Name: "a1", Addr: "10.0.0.1:1", HostID: "a"}, 0)
	var hosts []int
	for _, id := range []string{"", "a", ""} {
		m.learn(Peer{Name: "a2", Addr: "[fd00::1]:2", HostID: id}, 0)
		hosts = append(hosts, len(m.hosts()))
	}
	if !slices.Equal(hosts, []int{2, 1, 1}) {
		t.Errorf("the counts of hosts are %v", hosts)
	}
}

// newSharedFleet returns a fleet of four machines with ten ports each: 21 is the second port of the
// third machine.
func newSharedFleet(t *testing.T, quorum int) *fleet {
	f := newFleet(t, 40)
	f.ports, f.quorum = 10, quorum
	f.onLapse = func(p *process, c Claim) {
		f.after(0, func() { p.run(func() { f.release(p, c.ID, highlander.Condition{}) }) })
	}
	return f
}

// bootAll starts nodes, and returns them by port when they may get leases.
func (f *fleet) bootAll(ports ...int) map[int]*process {
	nodes := map[int]*process{}
	for _, port := range ports {
		nodes[port] = f.boot(port)
	}
	f.pass(sec)
	if f.quorum > 1 {
		f.pass(newSideSilence) // a host may be absent
	}
	return nodes
}

// isolate cuts some machines off from the others, and ends all other cuts.
func (w *world) isolate(machines ...int) {
	for i, a := range w.hosts {
		for j, b := range w.hosts {
			w.cut[i][j] = slices.Contains(machines, w.machineOf(a)) != slices.Contains(machines, w.machineOf(b))
		}
	}
}

func TestQuorumCountsHosts(t *testing.T) {
	f := newSharedFleet(t, 3)
	nodes := f.bootAll(0, 1, 2, 10, 11)
	f.queue(nodes[1])
	if wait := nodes[1].node.SideWait(); wait != (Wait{Cause: BelowQuorum, Reached: 2}) || f.holderOf("id") != nil {
		t.Errorf("five nodes on two hosts have the wait %+v", wait)
	}
	f.bootAll(20)
	f.runsOn(nodes[1])
}

func TestHostWithMostNodesIsTheSmallerSide(t *testing.T) {
	f := newSharedFleet(t, 0)
	f.split = true
	nodes := f.bootAll(0, 1, 2, 10, 20)
	f.queue(nodes[0], nodes[10])
	f.isolate(0)
	f.pass(10 * sec)
	if one, two := nodes[0].node.SideWait(), nodes[10].node.SideWait(); one.Cause != SmallerSide || two.Cause != NoWait {
		t.Errorf("one host has the wait %+v, and two hosts have %+v", one, two)
	}
	f.heal()
	f.pass(5 * sec)
	f.runsOn(nodes[10])
}

func TestFrozenSiblingsAreMissingButNoLostHosts(t *testing.T) {
	f := newSharedFleet(t, 0)
	nodes := f.bootAll(0, 1, 2)
	f.split = true
	f.queue(nodes[1], nodes[0])
	nodes[1].frozen, nodes[2].frozen = true, true
	f.pass(10 * sec)
	if silent := nodes[0].node.SilentPeers(); len(silent) != 2 || f.holderOf("id") != nodes[0] {
		t.Errorf("the silent nodes are %v, and the holder is %s", silent, f.holderOf("id").name)
	}
}

func TestOnlyANewHostReplacesAMissingHost(t *testing.T) {
	f := newSharedFleet(t, 2)
	coordinator := f.bootAll(0, 10, 20, 21)[0].node
	f.isolate(2)
	f.hosts[20].process.kill()
	f.hosts[21].process.kill()
	f.pass(10 * sec)
	f.bootAll(1, 11)
	if silent := coordinator.SilentPeers(); len(silent) != 2 {
		t.Errorf("with new nodes on the old hosts, the silent nodes are %v", silent)
	}
	f.bootAll(30)
	if silent := coordinator.SilentPeers(); len(silent) != 0 {
		t.Errorf("with a new host, the silent nodes are %v", silent)
	}
}

func TestSaveIsOnAllNodesOfTwoHosts(t *testing.T) {
	for _, ports := range [][]int{{0, 1, 2}, {0, 1, 10, 11}} {
		for _, holder := range ports {
			for _, slow := range ports {
				f := newSharedFleet(t, 0)
				disks := f.withDisks(5 * ms)
				p := f.bootAll(ports...)[holder]
				f.queue(p)
				disks[slow].hangs = true
				key := f.startSave(p, "1")
				f.pass(confirmRetry / 4)
				early := f.hasReturned(key)
				disks[slow].hangs = false
				if f.pass(confirmRetry / 4); early || !f.hasReturned(key) {
					t.Errorf("of %v, the save of %d returns before the write of %d: %t, and after it: %t", ports, holder, slow, early, f.hasReturned(key))
				}
			}
		}
	}
}

func TestSaveGoesAroundAFrozenOrKilledSibling(t *testing.T) {
	for _, fault := range []func(*process){(*process).kill, func(p *process) { p.frozen = true }} {
		for _, sibling := range []int{1, 11} {
			f := newSharedFleet(t, 2)
			f.patience = patience
			nodes := f.bootAll(0, 1, 10, 11)
			f.queue(nodes[0])
			fault(nodes[sibling])
			f.save(nodes[0], "1")
		}
	}
}

// The new node counts for the quorum before it has opened its stream.
func TestSaveWaitsForAHostWhoseOnlyNodeIsNew(t *testing.T) {
	f := newSharedFleet(t, 2)
	disks := f.withDisks(5 * ms)
	nodes := f.bootAll(0, 10)
	f.queue(nodes[0])
	disks[0].hangs, disks[10].hangs = true, true
	key := f.startSave(nodes[0], "1")
	nodes[10].kill()
	successor := f.start(f.hosts[11], f)
	successor.frozen = true
	nodes[0].join(successor)
	f.pass(moment)
	disks[0].hangs = false
	if f.pass(moment); f.hasReturned(key) {
		t.Error("the save is confirmed with one copy")
	}
	successor.wake()
	if err := f.await(key).Err; err != nil {
		t.Error(err)
	}
}
