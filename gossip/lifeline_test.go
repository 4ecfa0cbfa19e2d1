package gossip_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"highlander"
	"highlander/gossip"
	"highlander/internal/test/suite"
)

const lifelineIsOpen = "the lifeline is open" // each end logs it

func newQuorumWorld(t *testing.T) *world {
	w := newPlainWorld(t) // lifelineSpy reads the greetings
	w.log, w.text = logTo(t, slog.LevelDebug)
	w.config.Quorum = 2
	return w
}

// finishStart waits until the followers have received all that the coordinator of a new cluster has to say. If it
// is killed before that, its successor waits as after a cold start (rule Deploy).
func (w *world) finishStart(followers []*gossip.Cluster) {
	ctx, cancel := context.WithTimeout(w.t.Context(), suite.Timeout)
	defer cancel()
	for _, follower := range followers {
		_, err := follower.Holders(ctx) // the answer follows the earlier messages on the link
		suite.Must(w.t, err)
	}
}

func TestCrashIsProvedByTheLifelineAndThePort(t *testing.T) {
	t.Parallel()
	for name, victimIndex := range map[string]int{"the coordinator": 0, "a follower": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newQuorumWorld(t)
			nodes := w.cluster(3)
			opts := highlander.AcquireOptions{StopWithin: time.Hour} // a wait would outlast the test
			_, err := nodes[victimIndex].Acquire(t.Context(), "id", opts)
			suite.Must(t, err)
			w.awaitLog(lifelineIsOpen, 4)
			if victimIndex == 0 {
				w.finishStart(nodes[1:])
			}

			w.faults[nodes[victimIndex]].Cut(addrsOf(nodes)...) // unlike a kill, Crash lets a running check send its greeting
			nodes[victimIndex].Crash()
			w.awaitLog("has ended", 2)
			acquire(t, nodes[1], "id")
		})
	}
}

// The link to a stalled coordinator can time out, and no new one opens before the coordinator is killed.
func TestLifelineOutlastsTheLink(t *testing.T) {
	t.Parallel()
	w := newQuorumWorld(t)
	nodes := w.cluster(2)
	w.awaitLog(lifelineIsOpen, 2)
	w.faults[nodes[1]].Refuse(nodes[0].Addr())
	nodes[1].Reconnect()
	if !w.faults[nodes[1]].AwaitRefusals(t.Context(), 30) {
		t.Fatal("the follower does not try to reconnect")
	}

	nodes[0].Crash()
	w.awaitLog("has ended", 1)
}

// The new holder may stall as soon as its child starts.
func TestClaimsWaitForTheLifeline(t *testing.T) {
	t.Parallel()
	w := newQuorumWorld(t)
	oldest := w.join("oldest")
	follower := w.joinWithLifelineHook(oldest, func(net.Conn) error {
		time.Sleep(100 * time.Millisecond) // the fault: a slow connection, which the link would overtake
		return nil
	})
	_, err := follower.Lookup(t.Context(), "id") // it travels on the link

	// The coordinator already watches the lifeline too, but it may log that later.
	if !errors.Is(err, highlander.ErrNotHeld) || len(w.logged(lifelineIsOpen)) == 0 {
		t.Errorf("Lookup has returned %v, and the log says %q", err, w.logged("lifeline"))
	}
}

func TestNextCoordinatorTellsANodeWithoutALifeline(t *testing.T) {
	t.Parallel()
	w := newQuorumWorld(t)
	nodes := w.cluster(2)
	w.see(3, w.joinWithLifelineHook(nodes[0], func(net.Conn) error { return net.ErrClosed }), nodes[1])
	w.awaitLog(lifelineIsOpen, 2)

	nodes[0].Crash()
	w.awaitLog("has ended", 2)
}

func TestBrokenLifelineIsOpenedAgain(t *testing.T) {
	t.Parallel()
	w := newQuorumWorld(t)
	lifelines := make(chan net.Conn, 2)
	w.joinWithLifelineHook(w.join("oldest"), func(conn net.Conn) error {
		lifelines <- conn
		return nil
	})
	w.awaitLog(lifelineIsOpen, 2)

	suite.Must(t, receive(t, lifelines, "a lifeline").Close())
	w.awaitLog(lifelineIsOpen, 4)
}

// joinWithLifelineHook starts a node that calls hook before it sends the greeting of a lifeline. An error of hook
// becomes the error of that write.
func (w *world) joinWithLifelineHook(other *gossip.Cluster, hook func(net.Conn) error) *gossip.Cluster {
	transport := bind(w.t, 0)
	dial := transport.port.Dial
	transport.port.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return lifelineSpy{conn, hook}, nil
	}
	c, err := w.tryJoinAs(w.t.Context(), w.config.Meeting(), transport, "follower", other.Addr())
	suite.Must(w.t, err)
	return c
}

type lifelineSpy struct {
	net.Conn
	hook func(net.Conn) error
}

func (c lifelineSpy) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(`"For":"lifeline"`)) {
		if err := c.hook(c.Conn); err != nil {
			return 0, err
		}
	}
	return c.Conn.Write(b)
}

// The coordinator's streams close and its address refuses, just as if it had died.
func TestEndOfAForwarderProvesNoDeath(t *testing.T) {
	t.Parallel()
	w := newQuorumWorld(t)
	transport := bind(t, 0)
	advertised, stopForwarder := forward(t, addrOf(transport))
	cfg := w.config
	cfg.Advertise = advertised
	oldest, err := w.tryJoinAs(t.Context(), cfg, transport, "oldest")
	suite.Must(t, err)
	follower := w.join("follower", oldest)
	w.awaitLog("a proxy or NAT stands between this node and the coordinator", 1)

	w.faults[follower].Refuse(advertised)
	stopForwarder()
	if !w.faults[follower].AwaitRefusals(t.Context(), 6) {
		t.Fatal("the follower does not check the coordinator")
	}
	if lines := w.logged("has ended"); len(lines) > 0 {
		t.Errorf("the log says %q", lines)
	}
}

// forward passes the streams to a new address on to target. stop closes them as the end of a process does.
func forward(t *testing.T, target string) (addr string, stop func()) {
	listener, err := net.Listen("tcp", ownIP+":0")
	suite.Must(t, err)
	var copying sync.WaitGroup
	accepted := make(chan []net.Conn)
	go func() {
		var conns []net.Conn
		for from, err := listener.Accept(); err == nil; from, err = listener.Accept() {
			conns = append(conns, from)
			if to, err := net.Dial("tcp", target); err == nil {
				conns = append(conns, to)
				copying.Go(func() { _, _ = io.Copy(to, from); _ = to.Close() })
				copying.Go(func() { _, _ = io.Copy(from, to); _ = from.Close() })
			}
		}
		accepted <- conns
	}()
	stop = sync.OnceFunc(func() {
		_ = listener.Close()
		for _, conn := range <-accepted {
			_ = conn.Close()
		}
		copying.Wait()
	})
	t.Cleanup(stop)
	return listener.Addr().String(), stop
}
