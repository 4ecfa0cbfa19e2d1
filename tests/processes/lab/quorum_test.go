//go:build linux

package lab

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

// trio is three hosts with a quorum of two. Their children use all their time to stop, and no fault
// excuses a second child. The first node is the coordinator.
type trio struct {
	*embeddedLab
}

func newTrio(t *testing.T, shutdown time.Duration, params string) trio {
	suite.NeedSoak(t)
	return newQuickTrio(t, shutdown, params)
}

// newQuickTrio is newTrio for a test that is short enough for CI.
func newQuickTrio(t *testing.T, shutdown time.Duration, params string) trio {
	t.Parallel()
	d := newEmbeddedLab(t, Config{Nodes: 3, Quorum: 2, Shutdown: shutdown}, joinHosts(3)+params)
	d.behavior = Child{IgnoreTerm: true}
	return trio{d}
}

// runOn starts all nodes, and returns when the child runs on the node with the index.
func (c trio) runOn(index int) (holder *Node, child Line) {
	holder = c.Nodes[index]
	for _, n := range c.Nodes {
		before := n.listeners()
		c.start(n)
		c.until(n.Name+" to listen", func() bool { return n.listeners() > before })
	}
	if c.Node(c.settle()) != holder {
		holder.operate(c.t, "move", holder.id(), "--to", holder.Name)
		c.settle(holder)
	}
	child = c.settle()
	c.lookOn(time.Second, child)
	return holder, child
}

func (c trio) cutOff(n *Node) {
	c.Set(func(from, to int) Link { return Link{Cut: from == n.number || to == n.number} })
}

func (c trio) heal() { c.Set(func(_, _ int) Link { return Link{} }) }

func (c trio) awaitChildBeside(holder *Node) {
	c.t.Helper()
	c.until("a child on another node", func() bool {
		return slices.ContainsFunc(c.Running(), func(l Line) bool { return l.Name() != holder.Name })
	})
}

func TestDeployBesideAHolderThatDrainsStartsNoSecondChild(t *testing.T) {
	c := newTrio(t, 15*time.Second, "")
	holder, child := c.runOn(0)
	c.behavior = Child{}
	c.cutOff(holder)
	for _, n := range c.waiting(child) {
		c.until(n.Name+" to miss the holder", func() bool { return len(n.logged("was given up")) > 0 })
	}
	for _, n := range c.waiting(child) {
		c.stop(n)
		c.start(n)
		c.until(n.Name+" to join", func() bool { return len(n.logged("joined the cluster")) > 0 })
	}
	c.awaitChildBeside(holder)
	c.end()
}

// Any wait for the third host would outlast the test.
func TestDeployDoesNotWaitForAHostThatIsOff(t *testing.T) {
	c := newTrio(t, 2*suite.Timeout, "")
	c.behavior = Child{}
	c.runOn(0)
	c.stop(c.Nodes[2])
	c.cutOff(c.Nodes[2])
	for _, n := range slices.Repeat(c.Nodes[:2], 2) {
		c.stop(n)
		c.start(n)
		c.settle(c.Nodes[:2]...)
	}
	c.end()
}

// The second host gives the third a quorum, and returns without a memory of that. To the first host, it looks as
// if the second had been restarted slowly beside a dead one.
func TestHostThatReturnsFromTheOtherSideStartsNoSecondChild(t *testing.T) {
	c := newTrio(t, 3*time.Second, "")
	first, _ := c.runOn(0)
	traveler, third := c.Nodes[1], c.Nodes[2]
	c.cutOff(third)
	c.until("the third node to lose its quorum", func() bool { return len(third.logged("has lost its quorum")) > 0 })
	c.lookOn(2 * time.Second) // until the first node has confirmed that

	for _, left := range []*Node{first, third} {
		c.stop(traveler)
		c.cutOff(left)
		c.start(traveler)
		c.awaitChildBeside(left)
	}
	c.heal()
	c.settle()
	c.end()
}

// With sidecars, no stream goes around the broken link, and the second host keeps up the quorum of both others.
func TestWorkGoesOnThroughALastingCutBetweenTwoHosts(t *testing.T) {
	for name, hasSidecars := range map[string]bool{"with a relay": false, "behind sidecars": true} {
		t.Run(name, func(t *testing.T) {
			c := newTrio(t, time.Second, "")
			for _, n := range c.Nodes {
				if hasSidecars {
					c.startSidecar(n)
				}
			}
			holder, child := c.runOn(2)
			c.Set(func(from, to int) Link {
				return Link{Cut: from != to && from+to == c.Nodes[0].number+c.Nodes[2].number}
			})
			if hasSidecars { // the coordinator cannot reach the holder, so the child moves once (rule Shun)
				c.awaitChildBeside(holder)
				child = c.Running()[0]
			}
			c.lookOn(20*time.Second, child)

			for _, n := range c.Nodes {
				c.stop(n)
				c.start(n)
				c.until(n.Name+" to join", func() bool { return len(n.logged("joined the cluster")) > 0 })
				c.until("a child", func() bool { return len(c.Running()) == 1 })
			}
			c.heal()
			c.settle()
			c.end()
		})
	}
}

func TestFirewallThatRejectsTheHolderStartsNoSecondChild(t *testing.T) {
	t.Parallel()
	servers.Need(t, "iptables")
	for _, how := range Rejections {
		for index, role := range []string{"coordinator", "follower"} {
			t.Run(fmt.Sprint(role, " ", how), func(t *testing.T) {
				c := newTrio(t, 2*time.Second, "")
				holder, _ := c.runOn(index)
				end, err := holder.Reject(how)
				must(t, err)
				c.lookOn(25 * time.Second)
				if len(c.Running()) != 1 {
					t.Errorf("%d children run", len(c.Running()))
				}
				must(t, end())
				c.settle()
				c.end()
			})
		}
	}
}

// The holder is the coordinator, and has a sibling. It can still connect to the other hosts.
func TestWorkLeavesAHolderThatAFirewallShutsOut(t *testing.T) {
	t.Parallel()
	suite.NeedSoak(t)
	servers.Need(t, "iptables")
	for name, rule := range map[string]string{
		"its port, even for its sibling":     "--dport 7946 -j REJECT",
		"its port, and its open connections": "--dport 7946 -j REJECT --reject-with tcp-reset",
		"its host's ports":                   "-i " + nodeDevice + " --dport 7946:7953 -j REJECT",
		"its host's ports, silently":         "-i " + nodeDevice + " --dport 7946:7953 -j DROP",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := trio{newEmbeddedLab(t, Config{Nodes: 3, Neighbors: 1, Quorum: 2}, joinHosts(3))}
			c.behavior = Child{IgnoreTerm: true}
			holder, _ := c.runOn(0)
			must(t, holder.iptables("-A INPUT -p tcp "+rule))
			must(t, holder.iptables("-A INPUT -p udp "+strings.TrimSuffix(rule, " --reject-with tcp-reset")))
			c.awaitChildBeside(holder)

			others := without(c.Nodes, c.nodesOn(holder)...)
			for _, n := range others {
				c.stop(n)
				c.start(n)
				c.until(n.Name+" to join", func() bool { return len(n.logged("joined the cluster")) > 0 })
				c.awaitChildBeside(holder)
			}
			must(t, holder.iptables("-F INPUT"))
			c.awaitMembers(holder)
			c.settle()
			c.end()
		})
	}
}

func TestBrokenLinkAndAFrozenThirdNodeStartNoSecondChild(t *testing.T) {
	c := newTrio(t, time.Second, "&patience=30s")
	holder, child := c.runOn(1)
	coordinator, third := c.Nodes[0], c.Nodes[2]
	c.Set(func(from, to int) Link { return Link{Cut: from+to == coordinator.number+holder.number} })
	c.lookOn(10*time.Second, child)

	thaw, err := third.Freeze(Highlander)
	must(t, err)
	c.lookOn(20 * time.Second)
	if running := c.Running(); len(running) > 0 {
		t.Errorf("%s runs, though no two nodes answer each other", name(running[0]))
	}
	must(t, thaw())
	c.settle()
	c.end()
}

// In one moment of the cut, the links work for less than the time between two pings. So the holder often
// gets an answer while the coordinator gets none.
func TestFlappingLinkStartsNoSecondChild(t *testing.T) {
	c := newTrio(t, time.Second, "")
	_, child := c.runOn(2)
	for range 6 {
		holder := c.Node(child)
		c.cutOff(holder)
		c.lookOn(1900 * time.Millisecond)
		c.heal()
		must(t, pause(t.Context(), 120*time.Millisecond))
		c.cutOff(holder)
		c.awaitChildBeside(holder)
		c.heal()
		c.awaitMembers(holder)
		child = c.settle()
		c.lookOn(time.Second, child)
	}
	c.end()
}

func TestNetsplitBehindSidecarsStartsNoSecondChild(t *testing.T) {
	c := newTrio(t, time.Second, "&patience=10s")
	for _, n := range c.Nodes {
		c.startSidecar(n)
	}
	holder, _ := c.runOn(1)
	c.cutOff(holder)
	c.awaitChildBeside(holder)
	c.heal()
	c.settle()
	c.end()
}

// startSidecar redirects the connections of a node to a proxy on its host, as a service mesh does.
func (c trio) startSidecar(n *Node) {
	servers.Need(c.t, "haproxy")
	servers.Need(c.t, "iptables")
	const nobody = 65534
	var config strings.Builder
	fmt.Fprintf(&config, "global\n uid %d\n maxconn 500\ndefaults\n timeout connect 1m\n timeout client 1h\n timeout server 1h\n", nobody)
	for _, to := range without(c.Nodes, n) {
		port := 15000 + to.number
		fmt.Fprintf(&config, "listen %s\n bind 127.0.0.1:%d\n server node %v:%d\n", to.Name, port, to.Addr, firstPort)
		must(c.t, n.iptables(fmt.Sprintf("-t nat -A OUTPUT -p tcp -d %v -m owner ! --uid-owner %d -j REDIRECT --to-ports %d", to.Addr, nobody, port)))
	}
	path := c.path(n.Name + ".haproxy")
	must(c.t, os.WriteFile(path, []byte(config.String()), 0o600))

	proxy := exec.Command("haproxy", "-db", "-f", path)
	must(c.t, n.ns.start(proxy))
	c.t.Cleanup(func() {
		_ = proxy.Process.Kill()
		_ = proxy.Wait()
	})
	c.until("the sidecar to listen", func() bool { return n.listeners() == len(c.Nodes)-1 })
}
