package highlandertest

import (
	"testing"
	"time"

	"go.uber.org/goleak"

	"highlander"
)

// Fixture is the cluster that TestCluster tests. Its functions are
// called from the goroutine of the test, one at a time, and report trouble with
// t.Fatal.
type Fixture struct {
	// Node opens one more node of the cluster, connected to those opened
	// before. The suite opens a, b and c, some checks a fourth, and some open a
	// name again after its node has ended. It closes each node, unless it
	// crashed it.
	Node func(t *testing.T, name string) highlander.Cluster

	// Crash ends a node as SIGKILL ends a process: nothing is released, nobody
	// is told. It also sees to it that nothing of the node is left running in
	// the process of the test, but calls of Acquire whose context has not ended.
	// The suite does not call the node again.
	Crash func(t *testing.T, node highlander.Cluster)

	// TTL is how long a lease lasts without renewal; zero for a cluster whose
	// leases do not run out. Keep it short, as the checks wait for leases to run
	// out. The cluster must accept two fifths of it as StopWithin.
	TTL time.Duration

	// Faults are what can happen to the server that the cluster keeps its leases on, if they run
	// out: it restarts, hangs, or cannot be reached by a node, or somebody deletes a lease there.
	Faults []Fault
}

// Fault is something that can happen to the server of a cluster.
type Fault struct {
	Name string

	// Do does harm to holder, which has the lease of id, until resume is called, which happens
	// once. The suite opens nodes and calls Acquire meanwhile.
	Do func(t *testing.T, holder highlander.Cluster, id string) (resume func())

	// CostsNoLease says that the holder must keep its lease.
	CostsNoLease bool
}

// patience is how long a check may take. It is a safety net: no check is expected to
// need a noticeable part of it.
var patience = 2 * time.Minute

var groups = []string{"Leases", "Nodes", "Features", "Faults"}

// check is one behaviour of a cluster.
type check struct {
	name string
	run  func(*script)
}

// TestCluster checks that a cluster behaves as highlander.Cluster says, and that
// its nodes know who is next (Holder.Next), if that is another node than the
// holder's. The checks under Leases do no harm, those under Nodes end nodes, and those under
// Faults have one of Fixture.Faults meet a holder. Those under Features cover checkpoints, messages,
// reports and placement.
//
// Each check gets a cluster of its own: newFixture makes an empty one, which shares
// nothing with an earlier one (another schema, prefix, port), and
// cleans up after it with t.Cleanup; when that has run, no goroutine may be left
// that was not there before newFixture.
// TestCluster must not run in parallel with other tests.
func TestCluster(t *testing.T, newFixture func(t *testing.T) Fixture) {
	for _, group := range groups {
		t.Run(group, func(t *testing.T) {
			for _, check := range checksOf(t, group, newFixture) {
				t.Run(check.name, func(t *testing.T) { check.run(open(t, newFixture)) })
			}
		})
	}
}

// checksOf returns the checks of a group.
func checksOf(t *testing.T, group string, newFixture func(t *testing.T) Fixture) []check {
	switch group {
	case "Leases":
		return leaseChecks
	case "Nodes":
		return nodeChecks
	case "Features":
		return featureChecks
	}
	return faultChecks(newFixture(t).Faults)
}

// open starts a script with a cluster of its own, with nodes a, b and c. At the
// end, after everything else, it looks for goroutines left behind.
func open(t *testing.T, newFixture func(t *testing.T) Fixture) *script {
	t.Helper()
	before := goleak.IgnoreCurrent()
	t.Cleanup(func() {
		if t.Failed() || t.Skipped() {
			return // a step that failed leaves goroutines, and was reported
		}
		var left error
		for end := time.Now().Add(patience); time.Now().Before(end); {
			if left = goleak.Find(before); left == nil { // tries again for a while
				return
			}
		}
		t.Errorf("goroutines were left behind: %v", left)
	})
	s := newScript(t, newFixture(t))
	for _, name := range []string{"a", "b", "c"} {
		s.nodes = append(s.nodes, s.open(name))
	}
	s.see() // some clusters do nothing before the first call
	return s
}
