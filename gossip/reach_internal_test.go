package gossip

import (
	"context"
	"net"
	"syscall"
	"testing"

	"highlander/gossip/internal/coordinator"
	"highlander/internal/test/suite"
)

// Both ends remember the route. The accepting end knows it only from the greeting.
func TestBothEndsKnowWhetherAStreamIsRelayed(t *testing.T) {
	self := coordinator.Peer{Name: "self", Addr: "127.0.0.1:1"}
	relay := coordinator.Peer{Name: "relay", Addr: "127.0.0.1:2"}
	target := coordinator.Peer{Name: "target", Addr: "127.0.0.1:3"}
	keys, err := newKeys(t.Context(), Config{}, suite.Logger())
	suite.Must(t, err)

	// One transport plays the relay and the target.
	accepted := make(chan *stream, 1)
	others := &transport{keys: keys}
	others.serve = func(s *stream) {
		_ = s.greet(greeting{From: coordinator.Peer{Name: s.peer.To}}) // if this fails, so does reach
		if s.peer.For == forRelay {
			others.take(s, suite.Timeout)
		} else {
			accepted <- s
		}
	}

	for _, isBlocked := range []bool{false, true} {
		dial := func(_ context.Context, _, addr string) (net.Conn, error) {
			if isBlocked && addr == target.Addr {
				return nil, syscall.EHOSTUNREACH
			}
			near, far := net.Pipe()
			go others.take(far, suite.Timeout)
			return near, nil
		}
		c := &Cluster{ctx: t.Context(), log: suite.Logger()}
		c.transport = &transport{port: &Port{Dial: dial}, keys: keys, introduce: func(_ net.Conn, g greeting) greeting { return g }}
		c.agent = newAgent(c, self)
		c.agent.shared.members = []coordinator.Peer{self, relay, target}

		dialed, err := c.reach(target, forLink, nil)
		suite.Must(t, err)
		if other := <-accepted; dialed.isRelayed != isBlocked || other.peer.Relayed != isBlocked {
			t.Errorf("with the direct route blocked: %t, isRelayed is %t at the dialing end, and %t at the accepting end", isBlocked, dialed.isRelayed, other.peer.Relayed)
		}
		_ = dialed.Close()
	}
}
