// Package endpoint gives a test server a host name that fails over as that of a managed database
// does: the old address falls silent, and later the name moves to another one.
package endpoint

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

// Endpoint is a name with two addresses on loopback.
type Endpoint struct {
	// Addr is name:port. The name resolves only after [UseResolver].
	Addr string

	t        *testing.T
	name     string
	old, new *net.TCPListener
	silent   atomic.Bool // the old address passes nothing on
	accepted atomic.Int64
	running  sync.WaitGroup
}

var endpoints atomic.Int64

// New returns an endpoint for the server at upstream, until the end of the test. It needs Linux,
// where loopback has many addresses.
func New(t *testing.T, upstream string) *Endpoint {
	t.Helper()
	return NewPair(t, upstream, upstream)
}

// NewPair is like [New], but the old and the new address lead to different servers.
func NewPair(t *testing.T, oldUpstream, newUpstream string) *Endpoint {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("it needs Linux")
	}
	e := &Endpoint{t: t, name: fmt.Sprintf("db%d.test", endpoints.Add(1))}
	t.Cleanup(e.running.Wait)

	oldAddr := servers.FreeAddr()
	newHost, _, _ := strings.Cut(servers.FreeAddr(), ":")
	_, port, _ := strings.Cut(oldAddr, ":")
	e.Addr = e.name + ":" + port
	e.old = e.listen(oldAddr, oldUpstream, &e.silent)
	e.new = e.listen(newHost+":"+port, newUpstream, new(atomic.Bool))
	e.pointAt(e.old)
	return e
}

// Hang silences the old address, except that its kernel still accepts connections.
func (e *Endpoint) Hang() {
	e.silent.Store(true)
	suite.Must(e.t, e.old.SetDeadline(time.Now())) // ends Accept
}

// Vanish silences the old address, so that dials get no answer either.
func (e *Endpoint) Vanish() {
	e.Hang()
	suite.Must(e.t, shrinkBacklog(e.old))
	for { // Linux drops a SYN while the backlog is full
		conn, err := net.DialTimeout("tcp", e.old.Addr().String(), 200*time.Millisecond)
		if err != nil {
			return
		}
		e.t.Cleanup(func() { _ = conn.Close() })
	}
}

// Move points the name at the new address.
func (e *Endpoint) Move() { e.pointAt(e.new) }

// Lookups returns how often the name has been resolved.
func (e *Endpoint) Lookups() int { return zone.lookupsOf(e.name) }

// Accepted returns how many connections the two addresses have accepted.
func (e *Endpoint) Accepted() int { return int(e.accepted.Load()) }

func (e *Endpoint) pointAt(l net.Listener) { zone.set(e.name, l.Addr().(*net.TCPAddr).IP.To4()) }

func (e *Endpoint) listen(addr, upstream string, silent *atomic.Bool) *net.TCPListener {
	l, err := net.Listen("tcp", addr)
	suite.Must(e.t, err)
	e.t.Cleanup(func() { _ = l.Close() })
	e.running.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			e.accepted.Add(1)
			server, err := net.Dial("tcp", upstream)
			if err != nil {
				_ = client.Close()
				continue
			}
			e.running.Go(func() { e.forward(client, server, silent) })
			e.running.Go(func() { e.forward(server, client, silent) })
		}
	})
	return l.(*net.TCPListener)
}

// forward copies until one side or the test ends. While silent, it drops the end of a connection too.
func (e *Endpoint) forward(to, from net.Conn, silent *atomic.Bool) {
	closeAtEnd := context.AfterFunc(e.t.Context(), func() { _ = to.Close() })
	buffer := make([]byte, 32<<10)
	for {
		n, err := from.Read(buffer)
		if !silent.Load() {
			_, _ = to.Write(buffer[:n]) // the other direction notices a failure
		}
		if err != nil {
			break
		}
	}
	if !silent.Load() && closeAtEnd() {
		_ = to.Close()
	}
}
