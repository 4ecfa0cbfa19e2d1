//go:build linux

package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

// embeddedLab is a lab whose nodes form an embedded cluster, with join and a key as their only
// settings. Nothing fails but what the test breaks.
type embeddedLab struct {
	*Lab
	t      *testing.T
	faults []Fault
	goOn   bool   // after two children ran, too: end reports them
	leave  func() // tells that the nodes have started

	behavior Child // of the children that start from now on

	looked  int // lines of the ledger that seenOverlap has looked at
	overlap bool
}

// newEmbeddedLab makes nodes that listen on all addresses, with more parameters for their
// cluster URL. None of them runs yet.
func newEmbeddedLab(t *testing.T, cfg Config, params string) *embeddedLab {
	t.Helper()
	if suite.Race {
		t.Skip("the processes of the lab have no race detector in them")
	}
	cfg.Shutdown = cmp.Or(cfg.Shutdown, time.Second)
	leave := queue(cfg.Nodes * (1 + cfg.Neighbors))
	t.Cleanup(leave)
	d := &embeddedLab{Lab: newLab(t, cfg), t: t, leave: leave}
	for _, n := range d.Nodes {
		n.Cluster = d.url(n, params)
	}
	return d
}

// room has an element for each node that starts, in all tests together: what a node
// does within a second takes long on a machine where a hundred of them start at once.
var (
	room    = make(chan struct{}, 20)
	waiting sync.Mutex // held while waiting for room: two tests with half of theirs would deadlock
)

// queue waits until there is room for some nodes to start. The caller says with
// leave when they have.
func queue(nodes int) (leave func()) {
	waiting.Lock()
	defer waiting.Unlock()
	nodes = min(nodes, cap(room))
	for range nodes {
		room <- struct{}{}
	}
	return sync.OnceFunc(func() {
		for range nodes {
			<-room
		}
	})
}

// start starts nodes at once.
func (d *embeddedLab) start(nodes ...*Node) {
	d.t.Helper()
	failed := make([]error, len(nodes))
	var starting sync.WaitGroup
	for i, n := range nodes {
		starting.Go(func() { failed[i] = n.Start(d.behavior) })
	}
	starting.Wait()
	must(d.t, errors.Join(failed...))
}

// lookEvery is how often a test looks at logs.
const lookEvery = 20 * time.Millisecond

// until waits until cond holds, which looks at logs and counters. It fails the test as
// soon as wrong finds something.
func (d *embeddedLab) until(what string, cond func() bool) {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(d.t.Context(), suite.Timeout)
	defer cancel()
	for !cond() {
		if wrong := d.wrong(); wrong != "" {
			d.t.Fatalf("while waiting for %s: %s\n%s", what, wrong, story(d.record(nil)))
		}
		if pause(ctx, lookEvery) != nil {
			d.t.Fatalf("waited in vain for %s\n%s", what, story(d.record(nil)))
		}
	}
}

// wrong says that two children ran at a time without excuse, or that a highlander
// has ended by itself; else it is empty.
func (d *embeddedLab) wrong() string {
	for _, n := range d.Nodes {
		if how := n.endedByItself(); how != "" {
			return fmt.Sprintf("highlander of %s has ended by itself: %s", n.Name, how)
		}
	}
	if d.goOn || !d.seenOverlap() {
		return ""
	}
	r := d.record(nil)
	r.Faults = d.faults
	for _, part := range d.clusters(r) {
		for _, v := range Check(part) {
			if v.Rule == RuleOverlap || v.Rule == RuleOne {
				return v.String()
			}
		}
	}
	return ""
}

// seenOverlap says whether a child has found another one so far, excused or not.
func (d *embeddedLab) seenOverlap() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.overlap = d.overlap || slices.ContainsFunc(d.ledger[d.looked:], func(l Line) bool { return l.Entry == Overlap })
	d.looked = len(d.ledger)
	return d.overlap
}

// endedByItself returns how highlander has ended, if nobody made it.
func (n *Node) endedByItself() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.current == nil || n.current.Termed != 0 || n.current.Killed != 0 {
		return ""
	}
	return n.current.How
}

// disturbedTimes returns the times in which a node may take another one for dead, because the machine stood still
// a moment before.
func disturbedTimes(r Record) []Span {
	c := &checker{Record: r}
	switch {
	case r.TTL > 0:
		return nil
	case r.HasQuorum:
		return c.untilSettled(slices.Clone(r.Stalls))
	}
	return c.splitTimes()
}

// settle waits until one child runs and all other nodes know where, and returns
// its first line. It does so for some nodes if there are several clusters.
func (d *embeddedLab) settle(nodes ...*Node) Line {
	d.t.Helper()
	if len(nodes) == 0 {
		nodes = d.Nodes
	}
	defer d.leave()
	return d.awaitChild(nodes...)
}

func (d *embeddedLab) awaitChild(nodes ...*Node) (one Line) {
	d.t.Helper()
	d.until("one child that all nodes know of", func() bool {
		running := d.Running()
		running = slices.DeleteFunc(running, func(l Line) bool { return !slices.Contains(nodes, d.Node(l)) })
		if len(running) != 1 {
			return false
		}
		one = running[0]
		return !slices.ContainsFunc(nodes, func(n *Node) bool {
			return n.Up() && n.Name != one.Name() && n.knownHolder() != one.Node
		})
	})
	return one
}

// startFirst starts the first of some nodes, and the others when that runs the child. It
// returns the first line of the child that all of them know of.
func (d *embeddedLab) startFirst(nodes ...*Node) Line {
	d.t.Helper()
	d.start(nodes[0])
	d.awaitChild(nodes[0])
	d.start(nodes[1:]...)
	return d.settle(nodes...)
}

// stop ends highlander on nodes as an update does.
func (d *embeddedLab) stop(nodes ...*Node) {
	d.t.Helper()
	for _, n := range nodes {
		must(d.t, n.Terminate())
	}
	for _, n := range nodes {
		must(d.t, n.awaitEnd(d.t.Context()))
	}
}

// waiting returns the nodes that do not run the child, in their order.
func (d *embeddedLab) waiting(one Line) []*Node {
	return slices.DeleteFunc(slices.Clone(d.Nodes), func(n *Node) bool { return n.Name == one.Name() })
}

// lookOn watches for a while that nothing happens to children, but what the machine
// does to them: a highlander that does not get to run loses its child to its guard.
func (d *embeddedLab) lookOn(span time.Duration, children ...Line) {
	d.t.Helper()
	const saysWhyWithin = 5 * time.Second
	until, ended := now()+span, time.Duration(0)
	d.until("nothing to happen", func() bool {
		for _, child := range children {
			lives := slices.ContainsFunc(d.Running(), func(l Line) bool { return l.PID == child.PID })
			switch {
			case lives, (Span{now(), now()}).meets(disturbedTimes(d.record(nil))):
			case len(d.Node(child).logged("highlander was frozen")) > 0:
			case ended == 0:
				ended = now()
				until = max(until, ended+saysWhyWithin)
			case now() > ended+saysWhyWithin:
				d.t.Fatalf("the child of %s has ended, and nobody told it to\n%s", child.Node, story(d.record(nil)))
			}
		}
		return now() > until
	})
}

// knownHolder is the node that runs the child, as n has logged it last.
func (n *Node) knownHolder() string {
	lines := n.logged(`msg="another node holds the id"`, " id="+n.id()+" ")
	if len(lines) == 0 {
		return ""
	}
	_, after, _ := strings.Cut(lines[len(lines)-1], " holder=")
	holder, _, _ := strings.Cut(after, " ")
	return holder
}

// end ends all clusters and reports every promise that one of them broke.
func (d *embeddedLab) end() Record {
	d.t.Helper()
	r, err := d.Finish(within(d.t))
	must(d.t, err)
	r.Faults = d.faults
	for _, part := range d.clusters(r) {
		for _, v := range Check(part) {
			d.t.Errorf("%v", v)
		}
	}
	if d.t.Failed() {
		d.t.Log(story(r))
	}
	return r
}

// clusters divides a record by the locks of the nodes: those with the same one are
// to run one child.
func (d *embeddedLab) clusters(r Record) (parts []Record) {
	members := map[string][]string{}
	for _, n := range d.Nodes {
		members[n.Lock] = append(members[n.Lock], n.Name)
	}
	for _, names := range members {
		part := r
		part.Ledger = slices.DeleteFunc(slices.Clone(r.Ledger), func(l Line) bool { return !slices.Contains(names, l.Name()) })
		part.Processes = slices.DeleteFunc(slices.Clone(r.Processes), func(p Process) bool { return !slices.Contains(names, p.Node) })
		parts = append(parts, part)
	}
	return parts
}

func TestReplicasThatStartTogetherRunOneChild(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		nodes int
		late  time.Duration // the seed comes so much later than the others
	}{
		"at once":              {nodes: 5},
		"the seed comes later": {nodes: 5, late: 500 * time.Millisecond},
		"many":                 {nodes: 12, late: 500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newEmbeddedLab(t, Config{Nodes: test.nodes}, "join=10.77.0.1")
			if test.late > 0 {
				d.start(d.Nodes[1:]...)
				must(t, pause(t.Context(), test.late))
				d.start(d.Nodes[0])
			} else {
				d.start(d.Nodes...)
			}
			d.settle()
			d.end()
		})
	}
}

func TestHostsWithADockerBridgeRunOneChild(t *testing.T) {
	t.Parallel()
	for name, bridge := range map[string]Bridge{"before the network": BridgeBefore, "after the network": BridgeAfter} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newEmbeddedLab(t, Config{Nodes: 3, Bridge: bridge}, "join=10.77.0.1")
			d.start(d.Nodes...)
			d.settle()
			d.end()
		})
	}
}

func TestHostsWithOnlyAPublicAddressRunOneChild(t *testing.T) {
	t.Parallel()
	d := newEmbeddedLab(t, Config{Nodes: 3, Public: true}, "join=203.0.113.1")
	d.start(d.Nodes...)
	d.settle()
	d.end()
}

func TestSlowNameServersCauseNoSecondChild(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		delay time.Duration
		dead  bool
	}{
		"a name takes 1.5 s":           {delay: 1500 * time.Millisecond},
		"one of two servers is silent": {dead: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			names := &Names{DeadFirst: test.dead}
			names.Set("seed.lab", nodeAddr(0))
			names.Delay(test.delay)
			d := newEmbeddedLab(t, Config{Nodes: 3, Names: names}, "join=seed.lab")
			d.start(d.Nodes...)
			d.settle()
			d.end()
		})
	}
}

// As the name of a headless Service whose pods are not ready, or on a host that
// boots faster than its network.
func TestNameThatDoesNotResolveYetIsTriedAgain(t *testing.T) {
	t.Parallel()
	for name, silent := range map[string]bool{"no such name": false, "no answer": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			names := &Names{}
			names.Silence(silent)
			d := newEmbeddedLab(t, Config{Nodes: 3, Names: names}, "join=seed.lab")
			d.start(d.Nodes...)
			d.until("each node to ask twice", func() bool { return names.Asked() >= 2*len(d.Nodes) })
			d.leave()
			if len(d.Running()) > 0 {
				t.Error("a child runs before any node could look for others")
			}
			names.Set("seed.lab", nodeAddr(0), nodeAddr(1), nodeAddr(2))
			names.Silence(false)
			d.settle()
			d.end()
		})
	}
}
