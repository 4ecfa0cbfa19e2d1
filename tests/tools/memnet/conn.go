package memnet

import (
	"bytes"
	"cmp"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

const (
	firstRetransmit = 200 * time.Millisecond // as on Linux

	// The keep-alives of the end that has dialed, as package gossip sets them.
	keepAliveInterval = time.Second
	keepAliveCount    = 2
)

// conn is one end of a stream.
type conn struct {
	network *Network
	port    *Port
	remote  netip.AddrPort
	peer    *conn

	unsent   bytes.Buffer
	sending  bool // a transmission is scheduled
	received bytes.Buffer
	err      error // what Read returns after the received data
	closed   bool

	deadline time.Time
	timer    *time.Timer // fires at the deadline
	changed  *sync.Cond
}

func newConn(p *Port, remote netip.AddrPort) *conn {
	return &conn{network: p.network, port: p, remote: remote, changed: sync.NewCond(&p.network.mu)}
}

func (c *conn) Read(b []byte) (int, error) {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	for {
		switch {
		case c.closed:
			return 0, net.ErrClosed
		case c.received.Len() > 0:
			return c.received.Read(b)
		case c.err != nil:
			return 0, c.err
		case !c.deadline.IsZero() && time.Until(c.deadline) <= 0:
			return 0, os.ErrDeadlineExceeded
		}
		c.changed.Wait()
	}
}

func (c *conn) Write(b []byte) (int, error) {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	if c.closed {
		return 0, net.ErrClosed
	}
	c.send()
	return c.unsent.Write(b)
}

func (c *conn) Close() error {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	c.close()
	return nil
}

func (c *conn) close() {
	c.closed = true
	delete(c.port.conns, c)
	c.changed.Broadcast()
	c.send()
}

func (c *conn) fail(err error) {
	c.err = cmp.Or(c.err, err)
	c.changed.Broadcast()
}

// send schedules a transmission, unless there is one.
func (c *conn) send() {
	if !c.sending {
		c.sending = true
		c.network.after(c.network.latency, func() { c.transmit(firstRetransmit) })
	}
}

// transmit delivers the unsent data and the end of the stream, or retries after a pause. Nothing is
// retried for a process that has ended, since its host may have lost power.
func (c *conn) transmit(pause time.Duration) {
	if !c.network.connects(c.port.addr, c.remote) {
		c.network.after(pause, func() {
			if c.port.isOpen() {
				c.transmit(2 * pause)
			}
		})
		return
	}

	c.sending = false
	_, _ = c.unsent.WriteTo(&c.peer.received) // a buffer takes all
	c.peer.changed.Broadcast()
	switch {
	case c.closed:
		c.peer.fail(io.EOF)
	case c.peer.closed:
		c.reset()
	}
}

// reset fails the stream, after the arrival of what the closed peer has just sent.
func (c *conn) reset() {
	c.network.after(2*c.network.latency, func() { c.fail(syscall.ECONNRESET) })
}

// keepAlive schedules the next keep-alive, after some that got no answer.
func (c *conn) keepAlive(unanswered int) {
	c.network.after(keepAliveInterval, func() {
		switch isReachable := c.network.connects(c.port.addr, c.remote); {
		case c.closed:
		case c.sending, isReachable && !c.peer.closed:
			c.keepAlive(0)
		case isReachable:
			c.reset()
		case unanswered == keepAliveCount:
			c.fail(syscall.ETIMEDOUT)
		default:
			c.keepAlive(unanswered + 1)
		}
	})
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	c.deadline = t
	switch {
	case t.IsZero():
	case c.timer == nil:
		c.timer = c.network.after(time.Until(t), c.changed.Broadcast)
	default:
		c.timer.Reset(time.Until(t))
	}
	return nil
}

func (c *conn) SetDeadline(t time.Time) error  { return c.SetReadDeadline(t) }
func (*conn) SetWriteDeadline(time.Time) error { return nil }
func (c *conn) LocalAddr() net.Addr            { return c.port.Addr() }
func (c *conn) RemoteAddr() net.Addr           { return net.TCPAddrFromAddrPort(c.remote) }
