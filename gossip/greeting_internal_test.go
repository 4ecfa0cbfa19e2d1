package gossip

import (
	"fmt"
	"net"
	"testing"
	"time"

	"highlander/gossip/internal/coordinator"
	"highlander/internal/test/suite"
)

// connOf is a connection between two IP addresses.
type connOf struct {
	net.Conn
	local, remote string
}

func (c connOf) LocalAddr() net.Addr  { return &net.TCPAddr{IP: net.ParseIP(c.local)} }
func (c connOf) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.remote)} }

// The others need not wait until its port is closed.
func TestLeavingNodeSaysThatItHasEnded(t *testing.T) {
	c, err := Join(t.Context(), Config{Bind: "127.0.0.1:0", Logger: suite.Logger()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	link := &stream{peer: greeting{For: forLink, To: c.name, Label: c.cfg.Label, From: coordinator.Peer{Name: "other#0123456789abcdef"}}}
	if _, err := c.take(link); err != nil {
		t.Errorf("before it leaves, its answer is %v", err)
	}
	c.stop()
	if _, err := c.take(link); err != errEnded {
		t.Errorf("when it leaves, its answer is %v", err)
	}
}

func TestJoiningNodeLearnsTheCoordinatorFromTheGreeting(t *testing.T) {
	t.Parallel()
	join := func(cfg Config) *Cluster {
		cfg.Bind, cfg.Logger = "127.0.0.1:0", suite.Logger()
		c, err := Join(t.Context(), cfg)
		suite.Must(t, err)
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	oldest := join(Config{}.StartingAlone())
	follower := join(Config{Join: []string{oldest.Addr()}}.Meeting())
	awaitCoordinator(t, follower, oldest)

	newcomer := join(Config{}.StartingAlone())
	answer, err := newcomer.greet(suite.Timeout, follower.Addr(), greeting{For: forJoining})
	suite.Must(t, err)
	answer.From = newcomer.agent.state().self // so that it cannot ask the follower
	newcomer.agent.heard(answer)
	awaitCoordinator(t, newcomer, oldest)
}

func awaitCoordinator(t *testing.T, c, want *Cluster) {
	t.Helper()
	for deadline := time.Now().Add(suite.Timeout); c.agent.state().coordinator.Name != want.name; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%s follows %s, want %s", c.name, c.agent.state().coordinator.Name, want.name)
		}
	}
}

// Its own name may resolve to the address of a Docker bridge, which others cannot reach.
func TestNodeThatVisitsItselfKeepsItsAddress(t *testing.T) {
	c, err := Join(t.Context(), Config{Bind: "0.0.0.0:0", Insecure: true, Logger: suite.Logger()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	before := c.Addr()
	if !hostHas(before) {
		suite.Need(t, "network", fmt.Errorf("the address is %s", before))
	}
	c.useAddress(connOf{local: "172.17.0.1", remote: "172.17.0.1"})
	if c.Addr() != before {
		t.Errorf("the address is %s, and was %s", c.Addr(), before)
	}
	c.useAddress(connOf{local: "10.77.0.1", remote: "10.77.0.2"})
	if host, _, _ := net.SplitHostPort(c.Addr()); host != "10.77.0.1" {
		t.Errorf("another node has reached 10.77.0.1, and the address is %s", c.Addr())
	}
}
