package gossip_test

import (
	"bytes"
	"cmp"
	"context"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"highlander/gossip"
	"highlander/internal/fleet"
)

// faultyTransport passes everything on to another transport, except for its faults.
// All faults but DropReplies affect what is sent from here. For a link that is dead in one
// direction, call Cut at one end and DropReplies at the other. All methods may be called
// concurrently.
type faultyTransport struct {
	*fleet.Network
	port *gossip.Port
	dial func(ctx context.Context, network, addr string) (net.Conn, error)
	send func([]byte, string) error

	refusesProbes atomic.Bool

	mu        sync.Mutex
	noReplies map[string]bool
	refused   map[string]bool
	refusals  int               // how many dials were refused
	redirects map[string]string // by the address that is dialed
	noise     noise
	streams   map[*stream]struct{} // dialed and open
}

// noise is what happens to packets at random. Streams are not affected: TCP would
// hide it.
type noise struct {
	Lost     float64       // share of packets that vanish
	Doubled  float64       // share of packets that arrive twice, the second time late
	MaxDelay time.Duration // each packet is late by up to that much, so packets change their order
}

// newFaultyTransport returns a transport without faults.
func newFaultyTransport(port *gossip.Port) *faultyTransport {
	t := &faultyTransport{Network: fleet.NewNetwork(port), port: port, dial: port.Dial, send: port.Send, redirects: map[string]string{}, streams: map[*stream]struct{}{}}
	port.Dial, port.Send = t.dialWithFaults, t.sendWithNoise
	port.RefuseProbesWhile(t.refusesProbes.Load)
	return t
}

// DropReplies drops what addrs, host:port, send back on streams that are dialed
// from here, from now on. New streams to them cannot be opened. It replaces an
// earlier DropReplies; without addrs it ends that.
func (t *faultyTransport) DropReplies(addrs ...string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.noReplies = set(addrs)
}

// Refuse refuses new streams to addrs from now on, like a firewall that rejects
// connections. Packets and open streams pass. It replaces an earlier Refuse;
// without addrs it ends that.
func (t *faultyTransport) Refuse(addrs ...string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.refused = set(addrs)
}

// RefuseProbes refuses the packets with which the node probes a port from now on.
// Together with Refuse, it makes a live node look like an ended process.
func (t *faultyTransport) RefuseProbes() { t.refusesProbes.Store(true) }

// Redirect makes new streams to addr go to another address from now on, as if
// another host had taken over addr. Packets and open streams pass.
func (t *faultyTransport) Redirect(addr, to string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.redirects[addr] = to
}

// Break closes the open streams to addr, like a firewall that forgets its
// connections.
func (t *faultyTransport) Break(addr string) {
	t.mu.Lock()
	var open []*stream
	for s := range t.streams {
		if s.addr == addr {
			open = append(open, s)
		}
	}
	t.mu.Unlock()
	for _, s := range open {
		s.Conn.Close()
	}
}

// SetNoise disturbs the packets that are sent from now on.
func (t *faultyTransport) SetNoise(n noise) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.noise = n
}

func set(addrs []string) map[string]bool {
	m := map[string]bool{}
	for _, addr := range addrs {
		m[addr] = true
	}
	return m
}

func (t *faultyTransport) dropsReplies(addr string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.noReplies[addr]
}

func (t *faultyTransport) sendWithNoise(b []byte, addr string) error {
	t.mu.Lock()
	noise := t.noise
	t.mu.Unlock()
	if rand.Float64() < noise.Lost {
		return nil
	}
	if rand.Float64() < noise.Doubled {
		t.sendLate(b, addr, noise.MaxDelay)
	}
	if noise.MaxDelay > 0 {
		t.sendLate(b, addr, noise.MaxDelay)
		return nil
	}
	return t.send(b, addr)
}

func (t *faultyTransport) sendLate(b []byte, addr string, most time.Duration) {
	b = bytes.Clone(b)
	time.AfterFunc(rand.N(most+1), func() { t.send(b, addr) })
}

// dialWithFaults waits while addr sends no replies, as the kernel's retransmissions do.
func (t *faultyTransport) dialWithFaults(ctx context.Context, network, addr string) (net.Conn, error) {
	for ; t.dropsReplies(addr); time.Sleep(time.Millisecond) {
		if ctx.Err() != nil {
			return nil, dialError(os.ErrDeadlineExceeded)
		}
	}
	if t.isRefused(addr) {
		return nil, dialError(os.NewSyscallError("connect", syscall.ECONNREFUSED))
	}
	conn, err := t.dial(ctx, network, t.destination(addr))
	if err != nil {
		return nil, err
	}
	s := &stream{Conn: conn, t: t, addr: addr}
	t.mu.Lock()
	t.streams[s] = struct{}{}
	t.mu.Unlock()
	return s, nil
}

func (t *faultyTransport) destination(addr string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return cmp.Or(t.redirects[addr], addr)
}

func (t *faultyTransport) isRefused(addr string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.refused[addr] {
		t.refusals++
	}
	return t.refused[addr]
}

// AwaitRefusals waits until n more dials were refused, or ctx ends; then it
// returns false.
func (t *faultyTransport) AwaitRefusals(ctx context.Context, n int) bool {
	for until := t.countRefusals() + n; t.countRefusals() < until; time.Sleep(time.Millisecond) {
		if ctx.Err() != nil {
			return false
		}
	}
	return true
}

func (t *faultyTransport) countRefusals() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.refusals
}

func dialError(err error) error { return &net.OpError{Op: "dial", Net: "tcp", Err: err} }

// stream is a stream that was dialed.
type stream struct {
	net.Conn
	t    *faultyTransport
	addr string
}

// Read implements net.Conn. After a dropped reply it returns no more data, even when
// DropReplies has ended: a part of the data would be missing.
func (s *stream) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	if s.t.dropsReplies(s.addr) {
		for n = 0; err == nil; {
			_, err = s.Conn.Read(b)
		}
	}
	return n, err
}

func (s *stream) Close() error {
	s.t.mu.Lock()
	delete(s.t.streams, s)
	s.t.mu.Unlock()
	return s.Conn.Close()
}
