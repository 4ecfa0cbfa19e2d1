package gossip

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

// fakeConn has nothing but the addresses of its ends.
type fakeConn struct {
	net.Conn
	local, remote net.Addr
}

func (c fakeConn) LocalAddr() net.Addr  { return c.local }
func (c fakeConn) RemoteAddr() net.Addr { return c.remote }
func (fakeConn) Close() error           { return nil }

// openOnAllAddresses returns a node with a range of ports that does not search.
func openOnAllAddresses(t *testing.T) *Cluster {
	port, err := Listen("0.0.0.0:0")
	suite.Must(t, err)
	c, err := open(t.Context(), Config{Port: port, Bind: addToPort(port.Addr().String(), -1), Ports: 2, Keys: [][]byte{make([]byte, 16)}})
	suite.Must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func TestNoVisitGoesOnBeforeMemberlistHasTheAddress(t *testing.T) {
	c := openOnAllAddresses(t)
	conn := fakeConn{local: &net.TCPAddr{IP: net.ParseIP("203.0.113.1")}, remote: &net.TCPAddr{IP: net.ParseIP("203.0.113.2")}}
	var visits sync.WaitGroup
	defer visits.Wait()
	c.updating.Lock()
	defer c.updating.Unlock()

	visits.Go(func() { c.useAddress(conn) })
	for !strings.HasPrefix(c.Addr(), "203.0.113.1:") {
		time.Sleep(time.Millisecond)
	}
	returned := make(chan struct{})
	visits.Go(func() {
		c.useAddress(conn)
		close(returned)
	})
	select {
	case <-returned:
		t.Error("the second visit went on with the old metadata")
	case <-time.After(100 * time.Millisecond):
	}
}

func TestAddressFollowsTheRouteToAHostThatIsDown(t *testing.T) {
	c := openOnAllAddresses(t)
	c.cfg.Port.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, context.DeadlineExceeded }
	c.cfg.Port.dialUDP = func(context.Context, string, string) (net.Conn, error) {
		return fakeConn{local: &net.UDPAddr{IP: net.ParseIP("203.0.113.1")}}, nil
	}
	c.search.visitHost("203.0.113.2:7946")
	if !strings.HasPrefix(c.Addr(), "203.0.113.1:") {
		t.Errorf("the address is %s", c.Addr())
	}
}
