// Package netproxy stands between a client and its server in tests, and drops or delays
// what one of them sends, or both.
package netproxy

import (
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Proxy passes on each connection that is made to Addr. All methods may be
// called concurrently.
//
// A cut does what a network does that loses packets: what is sent vanishes, the
// end of a connection included, and new connections are not made, though dialing
// succeeds. Mend ends all connections, as they may have lost something.
type Proxy struct {
	upstream atomic.Pointer[string]
	listener net.Listener
	running  sync.WaitGroup

	cutSend    atomic.Bool
	cutReceive atomic.Bool
	moves      atomic.Int64 // calls of Move
	ignored    atomic.Int64 // connections that were made during a cut
	accepted   atomic.Int64
	roundTrip  atomic.Int64 // a time.Duration
	loginTime  atomic.Int64 // a time.Duration
	stallEnd   atomic.Pointer[time.Time]
	closing    chan struct{} // closed by Close

	mu     sync.Mutex
	ends   map[net.Conn]bool // of all connections
	closed bool
}

// New starts a proxy on a loopback port that passes connections on to a TCP address.
func New(upstream string) (*Proxy, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("start a proxy for %s: %w", upstream, err)
	}
	p := &Proxy{listener: listener, ends: map[net.Conn]bool{}, closing: make(chan struct{})}
	p.Redirect(upstream)
	p.running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return // Close was called
			}
			p.accepted.Add(1)
			p.running.Go(func() { p.serve(client) })
		}
	})
	return p, nil
}

// Addr is where to connect to: host:port.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// Redirect passes new connections on to another address, and leaves the existing connections alone.
func (p *Proxy) Redirect(upstream string) { p.upstream.Store(&upstream) }

// CutSend drops what clients send from now on.
func (p *Proxy) CutSend() { p.cutSend.Store(true) }

// CutReceive drops what the server sends from now on.
func (p *Proxy) CutReceive() { p.cutReceive.Store(true) }

func (p *Proxy) isCut() bool { return p.cutSend.Load() || p.cutReceive.Load() }

// Mend ends every cut.
func (p *Proxy) Mend() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isCut() {
		p.closeEnds() // first, or what was sent during the cut could still pass
		p.cutSend.Store(false)
		p.cutReceive.Store(false)
	}
}

// Break ends every connection at once, at both ends.
func (p *Proxy) Break() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closeEnds()
}

// closeEnds is called with mu locked.
func (p *Proxy) closeEnds() {
	for end := range p.ends {
		_ = end.Close()
	}
	clear(p.ends)
}

// Close ends every connection and waits until nothing is left of the proxy. It is
// idempotent.
func (p *Proxy) Close() {
	p.mu.Lock()
	if !p.closed {
		close(p.closing)
	}
	p.closed = true
	p.mu.Unlock()
	_ = p.listener.Close()
	p.Break()
	p.running.Wait()
}

// serve passes on what goes through a connection, in both directions. One that is made during a cut
// leads nowhere.
func (p *Proxy) serve(client net.Conn) {
	defer client.Close()
	if !p.add(client, client) {
		return
	}
	moves := p.moves.Load()
	if p.isCut() {
		p.ignored.Add(1)
		_, _ = io.Copy(io.Discard, client)
		return
	}
	p.delayLogin()
	server, err := net.Dial("tcp", *p.upstream.Load())
	if err != nil {
		return
	}
	defer server.Close()
	if !p.add(server, client) {
		return
	}
	var both sync.WaitGroup
	isStale := func() bool { return p.moves.Load() != moves }
	both.Go(func() { p.pump(server, client, &p.cutReceive, isStale) })
	p.pump(client, server, &p.cutSend, isStale)
	both.Wait()
}

// add notes an end of the connection of a client, unless that was ended meanwhile.
func (p *Proxy) add(end, client net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || end != client && !p.ends[client] {
		return false
	}
	p.ends[end] = true
	return true
}

// pump passes on what goes in one direction until one end is gone. During a cut, the other end
// does not learn that.
func (p *Proxy) pump(from, to net.Conn, cut *atomic.Bool, isStale func() bool) {
	p.copyDelayed(lossy{to, func() bool { return cut.Load() || isStale() }}, from)
	if p.isCut() || isStale() {
		_, _ = io.Copy(io.Discard, from) // until Mend
		return
	}
	_, _ = from.Close(), to.Close()
}

// lossy drops what is written to it during a cut.
type lossy struct {
	to    io.Writer
	isCut func() bool
}

func (l lossy) Write(b []byte) (int, error) {
	if l.isCut() {
		return len(b), nil
	}
	return l.to.Write(b)
}
