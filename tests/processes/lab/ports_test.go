//go:build linux

package lab

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander/internal/ops/problems"
	"highlander/internal/test/suite"
)

// site is three hosts with two workers and a crontab each. All have the URL of the guide, with a name
// for the ledger and with the host's state folder.
type site struct {
	*embeddedLab
	mailers, indexers, crontabs []*Node // by host
	job                         *cronLab
}

// newSite returns a site on which nothing runs yet. Its tests are not parallel: on two cores, several
// sites make each other's nodes time out.
func newSite(t *testing.T) *site {
	d := newEmbeddedLab(t, Config{Nodes: 3, Neighbors: 2, Quorum: 2}, joinHosts(3))
	s := &site{embeddedLab: d, mailers: d.Nodes[:3], indexers: d.Nodes[3:6], crontabs: d.Nodes[6:]}
	s.job = &cronLab{Lab: d.Lab, t: t, id: "shop/tick", operator: d.Nodes[0], period: time.Second}

	crontab := fmt.Sprintf("# id: tick\n@every 1s sh -c '. %s' %s\n", d.path("job"), d.path("runs"))
	must(t, os.WriteFile(d.path("crontab"), []byte(crontab), 0o600))
	must(t, os.WriteFile(d.path("job"), []byte(cronJob), 0o600))
	for id, nodes := range map[string][]*Node{"mailer": s.mailers, "indexer": s.indexers, "shop": s.crontabs} {
		for _, n := range nodes {
			n.ID, n.Lock = id, id
			n.Cluster += "&state=" + d.path(n.host().Name+".state")
		}
	}
	for _, n := range s.crontabs {
		n.Args = []string{"cron", "--id", n.ID, "--file", d.path("crontab"), "--cluster", n.Cluster, "--shutdown", "1s"}
	}
	return s
}

// startInOrder starts each node when the previous one has its port.
func (s *site) startInOrder(nodes ...*Node) {
	s.t.Helper()
	for _, n := range nodes {
		before := n.listeners()
		s.start(n)
		s.until(n.Name+" to listen", func() bool { return n.listeners() > before })
	}
}

// listeners returns how many TCP ports are open on the node's host.
func (n *Node) listeners() (count int) {
	const listening = " 0A "
	n.ns.do(func() {
		for _, table := range []string{"tcp", "tcp6"} {
			text, _ := os.ReadFile("/proc/thread-self/net/" + table) // the kernel may lack IPv6
			count += strings.Count(string(text), listening)
		}
	})
	return count
}

func without(nodes []*Node, excluded ...*Node) []*Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return slices.Contains(excluded, n) })
}

// awaitWork waits until both workers and the job run, on other nodes than those excluded.
func (s *site) awaitWork(excluded ...*Node) {
	s.t.Helper()
	s.settle(without(s.mailers, excluded...)...)
	s.settle(without(s.indexers, excluded...)...)
	s.until("a run of the job", func() bool {
		return !slices.Contains(excluded, s.Node(Line{Node: s.job.nextRuns(1).node}))
	})
}

// moveWorkTo moves all work to one host.
func (s *site) moveWorkTo(host *Node) {
	s.t.Helper()
	s.awaitMembers(host)
	for _, n := range s.nodesOn(host) {
		host.operate(s.t, "move", n.ID, "--to", n.Name)
	}
	s.awaitWork(without(s.Nodes, s.nodesOn(host)...)...)
}

// migrate starts a migration on some hosts at once. It fails if it runs beside another one.
func (s *site) migrate(hosts ...*Node) error {
	errs := make([]error, len(hosts))
	var running sync.WaitGroup
	for i, host := range hosts {
		url := strings.Replace(host.Cluster, "name=", "name=migration-", 1)
		running.Go(func() {
			_, errs[i] = host.command(within(s.t), "run", "--id", "migrate", "--cluster", url, "--restart", "no", "--",
				"sh", "-ec", `mkdir "$0"; sleep 0.3; rmdir "$0"`, s.path("migrating"))
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

// victims returns the hosts that fail in turn. CI tries only the host that starts first.
func (s *site) victims() []*Node {
	if suite.Soak {
		return s.hosts()
	}
	return s.hosts()[:1]
}

// finish checks that no worker and no tick has run twice, and that every run is counted.
func (s *site) finish() {
	s.t.Helper()
	status := s.job.pauseJob()
	status.Since = time.Time{} // the ticks of a line begin when its crontab gets active, a little earlier
	s.end()
	for _, violation := range append(checkStarts(s.job.runs()), checkStatus(s.job.runs(), status, s.job.period)...) {
		s.t.Error(violation)
	}
}

func TestProgramsOfAHostStartAndStopInAnyOrder(t *testing.T) {
	suite.NeedSoak(t)
	s := newSite(t)
	first := []*Node{s.mailers[0], s.indexers[1], s.crontabs[2]}
	s.startInOrder(first...)
	s.start(without(s.Nodes, first...)...)
	s.awaitMembers(s.Nodes[0])
	s.awaitWork()
	must(t, s.migrate(s.hosts()...))

	s.stop(first...)
	s.awaitWork()
	for _, host := range s.hosts() {
		for _, m := range s.awaitMembers(host).Members {
			if strings.HasSuffix(m.Addr, fmt.Sprint(":", firstPort)) {
				t.Fatalf("%s has the first port", m.Node)
			}
		}
	}
	// This host has to find the others at their later ports.
	s.stop(s.indexers[0], s.crontabs[0])
	must(t, s.migrate(s.Nodes[0]))
	s.start(append(first, s.indexers[0], s.crontabs[0])...)

	t.Log("-seed", *seedFlag)
	random := rand.New(rand.NewPCG(*seedFlag, 0))
	for range 10 {
		s.awaitMembers(s.Nodes[0])
		var some []*Node
		for _, i := range random.Perm(len(s.Nodes))[:1+random.IntN(len(s.Nodes))] {
			some = append(some, s.Nodes[i])
		}
		s.stop(some...)
		s.start(some...)
		s.awaitWork()
	}
	s.finish()
}

// The three nodes of the host would be a quorum if processes counted. No fault in the record excuses
// a second child.
func TestCutOfAHostWithSeveralProgramsRunsNothingTwice(t *testing.T) {
	s := newSite(t)
	s.startInOrder(s.Nodes...)
	for _, host := range s.victims() {
		s.moveWorkTo(host)
		s.Set(func(from, to int) Link { return Link{Cut: from == host.number || to == host.number} })
		s.awaitWork(s.nodesOn(host)...)
		must(t, s.migrate(without(s.hosts(), host)[0]))
		s.Set(func(_, _ int) Link { return Link{} })
		s.awaitMembers(host)
		s.awaitWork()
	}
	s.finish()
}

// The host that has saved last stays off, and so does a migration that has left a folder on another host.
func TestTwoHostsGoOnAfterAPowerFailureOfAll(t *testing.T) {
	suite.NeedSoak(t)
	const folderWait = 30 * time.Second
	s := newSite(t)
	s.startInOrder(s.Nodes...)
	for _, off := range s.hosts() {
		s.moveWorkTo(off)
		must(t, s.migrate(without(s.hosts(), off)[0]))
		s.job.nextRuns(1)
		s.job.operate("pause")
		s.Set(func(_, _ int) Link { return Link{Cut: true} })
		s.job.killNodes(s.Nodes...)

		s.Set(func(from, to int) Link { return Link{Cut: from == off.number || to == off.number} })
		returned, begin := without(s.Nodes, s.nodesOn(off)...), now()
		s.start(returned...)
		s.job.operator = returned[0]
		s.awaitMembers(returned[0])
		if status := s.job.status(); !status.Paused {
			t.Errorf("the pause is lost: %+v", status)
		}
		s.job.operate("resume")
		s.awaitWork()
		took := now() - begin
		t.Logf("without %s, all work ran after %v", off.Name, took)
		if took >= folderWait {
			t.Error("the job has waited for the folders of the third host")
		}

		s.Set(func(_, _ int) Link { return Link{} })
		s.start(s.nodesOn(off)...)
	}
	s.awaitMembers(s.Nodes[0])
	s.finish()
}

func TestFirewallThatOpensOnlyTheFirstPortIsReported(t *testing.T) {
	suite.NeedSoak(t)
	for action, firewall := range map[string]Link{"drop": {Cut: true, LaterPorts: true}, "reject": {Refuse: true, LaterPorts: true}} {
		for where, hosts := range map[string][]int{"all hosts": {0, 1, 2}, "the first host": {0}, "the last host": {2}} {
			t.Run(action+" on "+where, func(t *testing.T) {
				testFirewall(newSite(t), firewall, hosts)
			})
		}
	}
}

// testFirewall starts one host after the other. The mailers get the first ports.
func testFirewall(s *site, firewall Link, hosts []int) {
	s.Set(func(_, to int) Link {
		if slices.Contains(hosts, to) {
			return firewall
		}
		return Link{}
	})
	for i, host := range s.hosts() {
		s.startInOrder(s.nodesOn(host)...)
		if i == 0 {
			s.until("the first host to end its search", func() bool { return len(s.crontabs[0].logged("quorum")) > 0 })
		}
	}
	mailer := s.settle(s.mailers...)

	var blocked []*Node
	for _, host := range hosts {
		for i, n := range []*Node{s.indexers[host], s.crontabs[host]} {
			blocked = append(blocked, n)
			addr := fmt.Sprintf("%v:%d", n.Addr, firstPort+1+i)
			s.until(n.Name+" to log its closed port", func() bool { return len(n.logged("others cannot reach", addr)) > 0 })
			s.awaitStatus(n, addr+" in the status", func(status clusterStatus) bool {
				return strings.Contains(status.problem(problems.ClosedPort), addr)
			})
		}
	}
	if len(hosts) == 1 {
		s.awaitWork(blocked...)
	}
	s.lookOn(quorumWait, mailer)
	for _, n := range blocked {
		if lines := n.logged("lease acquired"); len(lines) > 0 {
			s.t.Errorf("%s is behind a closed port, and has logged %q", n.Name, lines)
		}
	}

	s.Set(func(_, _ int) Link { return Link{} })
	s.awaitMembers(s.Nodes[0])
	s.awaitWork()
	s.awaitStatus(s.Nodes[0], "the end of the warning", func(status clusterStatus) bool { return status.problem(problems.ClosedPort) == "" })
	s.finish()
}
