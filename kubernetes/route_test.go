package kubernetes_test

import (
	"io"
	"net"
	"sync"
	"testing"

	"highlander/internal/test/servers"
)

// outage is a way in which an API server is away.
type outage string

const (
	refused outage = "refused" // nothing listens
	reset   outage = "reset"   // a load balancer without a backend closes each connection
	hung    outage = "hung"    // data is delayed until the outage ends
	lost    outage = "lost"    // connections from before and during the outage stay silent for ever
)

var outages = []outage{refused, reset, hung, lost}

// route is a proxy on which an outage ends without notice to the client.
type route struct {
	t              testing.TB
	addr, upstream string
	listener       net.Listener
	running        sync.WaitGroup
	flow           sync.RWMutex // locked while the route hangs

	mu      sync.Mutex
	outage  outage // "" for none
	clients []net.Conn
	servers []net.Conn
}

func newRoute(t testing.TB, upstream string) *route {
	r := &route{t: t, addr: servers.FreeAddr(), upstream: upstream}
	r.listen()
	t.Cleanup(func() {
		r.end()
		r.begin(refused)
		r.running.Wait()
	})
	return r
}

func (r *route) listen() {
	listener, err := net.Listen("tcp", r.addr)
	must(r.t, err)
	r.listener = listener
	r.running.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			r.connect(client)
		}
	})
}

func (r *route) connect(client net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.clients = append(r.clients, client)
	if r.outage == lost {
		return
	}
	if r.outage == refused || r.outage == reset {
		_ = client.Close()
		return
	}
	server, err := net.Dial("tcp", r.upstream)
	if err != nil {
		_ = client.Close()
		return
	}
	r.servers = append(r.servers, server)
	r.running.Go(func() {
		_, _ = io.Copy(gated{server, &r.flow}, client)
		_ = server.Close()
	})
	r.running.Go(func() {
		if _, err := io.Copy(gated{client, &r.flow}, server); err == nil { // the server has closed it, not begin
			_ = client.Close()
		}
	})
}

func (r *route) begin(o outage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.outage = o
	switch o {
	case hung:
		r.flow.Lock()
	case lost:
		closeAll(r.servers)
	case refused:
		_ = r.listener.Close()
		fallthrough
	case reset:
		closeAll(r.clients)
		closeAll(r.servers)
	}
}

func (r *route) end() {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch r.outage {
	case hung:
		r.flow.Unlock()
	case refused:
		r.listen()
	}
	r.outage = ""
}

// dials returns how many connections the route has accepted.
func (r *route) dials() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.clients)
}

func closeAll(conns []net.Conn) {
	for _, c := range conns {
		_ = c.Close()
	}
}

// gated is a writer that waits while a lock is held.
type gated struct {
	to   io.Writer
	lock *sync.RWMutex
}

func (g gated) Write(b []byte) (int, error) {
	g.lock.RLock()
	defer g.lock.RUnlock()
	return g.to.Write(b)
}
