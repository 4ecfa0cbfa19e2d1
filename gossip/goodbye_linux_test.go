package gossip_test

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"highlander"
	"highlander/internal/test/suite"
)

// slowReader is a connection whose reader, once isSlow is set, gets no CPU time until a write has failed or the
// connection is closed.
type slowReader struct {
	net.Conn
	isSlow  *atomic.Bool
	resume  func()
	resumed <-chan struct{}
}

func newSlowReader(conn net.Conn, isSlow *atomic.Bool) slowReader {
	resumed := make(chan struct{})
	return slowReader{conn, isSlow, sync.OnceFunc(func() { close(resumed) }), resumed}
}

// Read returns single bytes, so that the rest stays in the kernel.
func (c slowReader) Read(b []byte) (int, error) {
	if c.isSlow.Load() {
		<-c.resumed
	}
	return c.Conn.Read(b[:1])
}

func (c slowReader) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if err != nil {
		c.resume()
	}
	return n, err
}

func (c slowReader) Close() error {
	defer c.resume()
	return c.Conn.Close()
}

// Before the successor reads the last records, a check tells it that the coordinator has ended, and a heartbeat fails.
func TestSlowSuccessorReadsTheLastRecordsOfTheCoordinator(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	leaving := w.join("leaving")

	var isSlow atomic.Bool
	transport := bind(t, 0)
	transport.port.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := transport.dialWithFaults(ctx, network, addr)
		if err != nil || isSlow.Load() {
			return conn, err
		}
		return newSlowReader(conn, &isSlow), nil
	}
	successor, err := w.tryJoinAs(t.Context(), w.config.Meeting(), transport, "successor", leaving.Addr())
	suite.Must(t, err)
	acquire(t, successor, "other") // its link is open

	isSlow.Store(true)
	lease := acquire(t, leaving, "id")
	lease.SetCondition(highlander.Condition{Reason: highlander.ReasonFailed})
	suite.Must(t, lease.Release(t.Context()))
	suite.Must(t, leaving.Close())

	awaitStatus(t, successor, "id", func(s highlander.IDStatus) bool {
		return len(s.History) == 1 && s.History[0].Reason == highlander.ReasonFailed
	})
}
