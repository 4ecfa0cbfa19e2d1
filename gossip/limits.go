package gossip

import (
	"bufio"
	"encoding/gob"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// maxHandshakes is how many incoming connections may be waiting for their greeting. It leaves
	// most of the usual 1,024 file descriptors to the program.
	maxHandshakes = 256

	// minHandshakeTime is how long such a connection is safe from being closed for a newer one.
	minHandshakeTime = 200 * time.Millisecond

	// maxPacketSize limits a packet on a link and the answer to a lookup. The claims of 100,000 ids
	// take a third of it, if every id and Meta has the maximum length.
	maxPacketSize = 256 << 20
)

// maxStreams limits the incoming streams that stay open after their greeting, by purpose.
// memberlist limits its own.
var maxStreams = map[string]int{forJoining: 128, forLookup: 64, forRelay: 128, forLink: 1024, forLifeline: 1024}

var (
	errTooManyHandshakes = fmt.Errorf("more than %d connections have not sent a greeting; closing the oldest", maxHandshakes)
	errTooLarge          = fmt.Errorf("the message is larger than %d MiB", maxPacketSize>>20)
)

// handshakes has the incoming connections that have not greeted yet. When there are too many, the
// oldest makes room: nodes greet at once, so idle connections cannot lock them out.
type handshakes struct {
	mu      sync.Mutex
	pending []handshake // the oldest first
}

type handshake struct {
	conn  net.Conn
	began time.Time
}

// admit adds a connection. It may first wait up to minHandshakeTime, and close another
// connection, which it returns.
func (h *handshakes) admit(conn net.Conn) (evicted net.Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for len(h.pending) >= maxHandshakes {
		if time.Since(h.pending[0].began) >= minHandshakeTime {
			evicted = h.pending[0].conn
			_ = evicted.Close()
			h.pending = slices.Delete(h.pending, 0, 1)
			break
		}
		h.mu.Unlock()
		time.Sleep(time.Millisecond) // further connections wait in the kernel's queue
		h.mu.Lock()
	}
	h.pending = append(h.pending, handshake{conn, time.Now()})
	return evicted
}

// finish removes a connection whose handshake has ended.
func (h *handshakes) finish(conn net.Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.pending = slices.DeleteFunc(h.pending, func(p handshake) bool { return p.conn == conn })
}

// streamCounts enforces maxStreams.
type streamCounts struct {
	mu   sync.Mutex
	open map[string]int
}

// admit counts a stream until release is called, or returns why there is no room for it.
func (c *streamCounts) admit(purpose string) (release func(), err error) {
	limit, limited := maxStreams[purpose]
	if !limited {
		return func() {}, nil
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open[purpose] >= limit {
		return nil, fmt.Errorf("the node already serves %d %s connections; try again", limit, purpose)
	}
	if c.open == nil {
		c.open = map[string]int{}
	}
	c.open[purpose]++
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.open[purpose]--
	}, nil
}

// newDecoder returns a decoder that fails with errTooLarge as soon as a message announces a size
// above maxPacketSize.
func newDecoder(r io.Reader) *gob.Decoder {
	return gob.NewDecoder(&frameReader{from: bufio.NewReader(r)})
}

// frameReader passes on a gob stream, and checks the size that precedes each message.
type frameReader struct {
	from *bufio.Reader
	left int // bytes of the current message, with its size
}

func (r *frameReader) Read(b []byte) (n int, err error) {
	if r.left == 0 {
		if r.left, err = r.peekSize(); err != nil {
			return 0, err
		}
	}
	n, err = r.from.Read(b[:min(len(b), r.left)])
	r.left -= n
	return n, err
}

// peekSize returns the length of the next message, with its size. In gob, a number below 128 is one
// byte; a larger one is the negated count of its bytes, then the bytes, the highest first.
func (r *frameReader) peekSize() (int, error) {
	prefix, err := r.from.Peek(1)
	if err != nil {
		return 0, err
	}
	if prefix[0] < 128 {
		return 1 + int(prefix[0]), nil
	}

	width := 256 - int(prefix[0])
	if width > 4 {
		return 0, errTooLarge
	}
	if prefix, err = r.from.Peek(1 + width); err != nil {
		return 0, err
	}
	var size uint32
	for _, b := range prefix[1:] {
		size = size<<8 | uint32(b)
	}
	if size > maxPacketSize {
		return 0, errTooLarge
	}
	return len(prefix) + int(size), nil
}
