package httpserver

import (
	"net"
	"net/http"
	"testing"
)

type fakeConn struct {
	net.Conn
	closed bool
}

func (c *fakeConn) Close() error {
	c.closed = true
	return nil
}

func TestConnectionLimiterSparesTheRequestOfAProbe(t *testing.T) {
	const limit = 8
	for name, flood := range map[string][]http.ConnState{
		"silent":  {http.StateNew},
		"idle":    {http.StateNew, http.StateActive, http.StateIdle},
		"stalled": {http.StateNew, http.StateActive},
	} {
		t.Run(name, func(t *testing.T) {
			limiter := &connectionLimiter{limit: limit}
			var conns []*fakeConn
			connect := func(states ...http.ConnState) *fakeConn {
				conn := &fakeConn{}
				conns = append(conns, conn)
				for _, state := range states {
					limiter.track(conn, state)
				}
				return conn
			}
			for range 10 * limit {
				connect(flood...)
			}

			probe := connect(http.StateNew)
			connect(http.StateNew)
			connect(http.StateNew)
			limiter.track(probe, http.StateActive)
			for range 10 * limit {
				connect(http.StateNew)
			}

			open := 0
			for _, conn := range conns {
				if !conn.closed {
					open++
				}
			}
			if probe.closed || open != limit {
				t.Errorf("%d connections are open, want %d; the probe was closed: %v", open, limit, probe.closed)
			}
		})
	}
}
