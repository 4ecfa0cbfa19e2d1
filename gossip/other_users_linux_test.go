package gossip

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/internal/base/retry"
	"highlander/internal/hooks"
	"highlander/internal/test/suite"
)

// giveAway makes a socket the property of another user.
func giveAway(t *testing.T, socket interface{ File() (*os.File, error) }) {
	t.Helper()
	file, err := socket.File()
	suite.Must(t, err)
	suite.Need(t, "chown", errors.Join(file.Chown(4242, 4242), file.Close()))
}

// joinBesideOtherUser returns a private node, and a node of another user at one of its seeds.
func joinBesideOtherUser(t *testing.T, otherLabel string) (own, other *Cluster) {
	t.Helper()
	join := func(cfg Config) *Cluster {
		cfg.Expect, cfg.Logger = 1, suite.Logger()
		c, err := Join(t.Context(), cfg)
		suite.Must(t, err)
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	port, err := Listen("127.0.0.1:0")
	suite.Must(t, err)
	t.Cleanup(func() { _ = port.Close() })
	giveAway(t, port.tcp.(*net.TCPListener))
	other = join(Config{Port: port, Label: otherLabel, Insecure: true})
	return join(Config{Bind: "127.0.0.1:0", Join: []string{other.Addr()}}), other
}

// The other user gets the id between the first question and the grant.
func TestLeaseThatAnotherUserGotAtTheSameTimeIsNotUsed(t *testing.T) {
	own, other := joinBesideOtherUser(t, DefaultLabel)
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	defer cancel()

	var others highlander.Lease
	lease, err := own.acquireOnHost(ctx, "job", func() (*clusterLease, error) {
		if others == nil {
			var err error
			others, err = other.Acquire(ctx, "job", highlander.AcquireOptions{})
			suite.Must(t, err)
			go func() {
				for holder := ""; holder != "uid 4242" && retry.Sleep(ctx, 10*time.Millisecond); {
					h, _ := own.Lookup(ctx, "job")
					holder = h.Node
				}
				_ = others.Release(ctx)
			}()
		}
		return own.acquire(ctx, "job", highlander.AcquireOptions{})
	})
	suite.Must(t, err)
	if others.Err() == nil {
		t.Errorf("both users hold the id, with the tokens %d and %d", others.Token(), lease.Token())
	}

	// This cluster does not know which ticks have run.
	for id, skipsTicks := range map[string]bool{"job/line": true, "jobs": false} {
		lease, err := own.Acquire(ctx, id, highlander.AcquireOptions{})
		suite.Must(t, err)
		if lease.(hooks.Lease).WasForgotten() != skipsTicks {
			t.Errorf("%s skips the ticks that have passed: %v", id, !skipsTicks)
		}
	}
}

func TestFrozenHolderYieldsToTheUserWhoHasTakenOver(t *testing.T) {
	own, other := joinBesideOtherUser(t, DefaultLabel)
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	defer cancel()
	lease, err := own.acquire(ctx, "job", highlander.AcquireOptions{})
	suite.Must(t, err)
	_, err = other.Acquire(ctx, "job", highlander.AcquireOptions{})
	suite.Must(t, err)

	own.hasMetOtherUser.Store(false) // the other user has come during the freeze
	own.agent.stalls.endedAt.Store(lease.confirmedAt.Load() + 1)
	if lease.Confirm(ctx) || !errors.Is(lease.Err(), highlander.ErrConflict) {
		t.Errorf("the lease is confirmed, or has the error %v", lease.Err())
	}
}

func TestAnotherUserHoldsUpNoOtherLabelAndNoHiddenID(t *testing.T) {
	for label, id := range map[string]string{"shop": "job", DefaultLabel: hooks.HiddenID("alarm", "job")} {
		own, other := joinBesideOtherUser(t, label)
		ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
		defer cancel()
		for _, c := range []*Cluster{other, own} {
			_, err := c.Acquire(ctx, id, highlander.AcquireOptions{})
			suite.Must(t, err)
		}
	}
}

func TestNodeDoesNotTalkToAnotherUser(t *testing.T) {
	own, other := joinBesideOtherUser(t, DefaultLabel)
	if _, err := own.greet(suite.Timeout, other.Addr(), greeting{For: forJoining}); !errors.Is(err, errOtherUser) {
		t.Errorf("the greeting has the error %v", err)
	}

	udp, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	suite.Must(t, err)
	defer func() { _ = udp.Close() }()
	if !own.admitsPacket(udp.LocalAddr()) {
		t.Error("a packet of this user is dropped")
	}
	if giveAway(t, udp); own.admitsPacket(udp.LocalAddr()) {
		t.Error("a packet of another user is admitted")
	}
	if suite.Must(t, udp.Close()); own.admitsPacket(udp.LocalAddr()) {
		t.Error("a packet from a closed port is admitted")
	}
}

// If a check waited for the slow lookup of its user, the checking node would give this one up.
func TestWithoutNetlinkOnlyAChecksAnswerNeedsNoUser(t *testing.T) {
	own, _ := joinBesideOtherUser(t, DefaultLabel)
	own.transport.answersAnyCheck = true
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		suite.Must(t, err)
		giveAway(t, conn.(*net.TCPConn))
		return conn, nil
	}
	stranger := &transport{port: &Port{Dial: dial}, keys: noKeys(t.Context()), introduce: introduceAs(DefaultLabel, "stranger#0123456789abcdef")}

	tomorrow := time.Now().Add(24 * time.Hour)
	for purpose, want := range map[string]error{forChecking: nil, forReaching: nil, forJoining: errOtherUser, forLink: errOtherUser} {
		s, err := stranger.dial(suite.Timeout, own.Addr(), greeting{For: purpose, To: own.name, Clock: tomorrow.UnixNano()})
		if err == nil {
			_ = s.Close()
		}
		if !errors.Is(err, want) {
			t.Errorf("a stream for %q has the error %v, want %v", purpose, err, want)
		}
	}
	if own.agent.do(func() {}); !own.Clock().Before(tomorrow) {
		t.Error("another user has set the cluster's clock")
	}
}

func TestPrivateNodeDoesNotJoinHalfOfASharedCluster(t *testing.T) {
	_, other := joinBesideOtherUser(t, DefaultLabel)
	bridge, err := Join(t.Context(), Config{Bind: "127.0.0.1:0", Join: []string{other.Addr()}, Expect: 2, Insecure: true, Logger: suite.Logger()})
	suite.Must(t, err)
	defer func() { _ = bridge.Close() }()

	c, err := Join(t.Context(), Config{Bind: "127.0.0.1:0", Join: []string{other.Addr(), bridge.Addr()}, Expect: 1, Logger: suite.Logger()})
	if err == nil {
		t.Errorf("the node has joined, and Close returns %v", c.Close())
	} else if !strings.Contains(err.Error(), "share their cluster with uid 4242") {
		t.Error(err)
	}
}

func TestOpenPortBeyondLoopbackNeedsAKey(t *testing.T) {
	port, err := Listen("0.0.0.0:0")
	suite.Must(t, err)
	if c, err := Join(t.Context(), Config{Port: port}); err == nil {
		t.Errorf("%s has no key, and Close returns %v", c.Addr(), c.Close())
	} else if !strings.Contains(err.Error(), "Config.KeyFile") {
		t.Errorf("the error names no field: %v", err)
	}
}

// unlistedConn seems to lead to a port that has no listener.
type unlistedConn struct{ net.Conn }

func (unlistedConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }

// A sandbox on the host's network lists only its own sockets.
func TestNodeWaitsForANodeWhoseUserIsUnknown(t *testing.T) {
	t.Parallel()
	port, err := Listen("127.0.0.1:0")
	suite.Must(t, err)
	dial := port.Dial
	port.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		return unlistedConn{conn}, err
	}
	expectWait(t, Config{Port: port}, joinAt(t, Config{}), "does not name the user of the node")
}
