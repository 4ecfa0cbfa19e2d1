package gossip_test

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"highlander"
	"highlander/internal/test/suite"
)

const lifelineIsOpen = "the lifeline is open" // each end logs it

func newQuorumWorld(t *testing.T) *world {
	w := newWorld(t)
	w.log, w.text = logTo(t, slog.LevelDebug)
	w.config.Quorum = 2
	return w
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

			nodes[victimIndex].Crash()
			w.awaitLog("has ended", 2)
			acquire(t, nodes[1], "id")
		})
	}
}

func TestBrokenLifelineIsOpenedAgain(t *testing.T) {
	t.Parallel()
	w := newQuorumWorld(t)
	oldest, transport, lifelines := w.join("oldest"), bind(t, 0), make(chan net.Conn, 1)
	dial := transport.port.Dial
	transport.port.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return lifelineSpy{conn, lifelines}, nil
	}
	_, err := w.tryJoinAs(t.Context(), w.config.Meeting(), transport, "follower", oldest.Addr())
	suite.Must(t, err)
	w.awaitLog(lifelineIsOpen, 2)

	suite.Must(t, receive(t, lifelines, "a lifeline").Close())
	w.awaitLog(lifelineIsOpen, 4)
}

// lifelineSpy is a connection that is sent on a channel, if there is room, when it turns out to be a lifeline.
type lifelineSpy struct {
	net.Conn
	found chan<- net.Conn
}

func (c lifelineSpy) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(`"For":"lifeline"`)) && len(c.found) == 0 {
		c.found <- c.Conn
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
