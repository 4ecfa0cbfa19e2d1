package httpserver

import (
	"net"
	"net/http"
	"slices"
	"sync"
)

// connectionLimiter caps the connections of an http.Server, so that its clients cannot use up
// the descriptors that the node needs for its lease. It makes room for a new connection by
// closing an old one: refusing the new one would let idle clients lock out the probes.
type connectionLimiter struct {
	limit int

	mu     sync.Mutex
	idle   []net.Conn // waiting for a request, the longest first
	active []net.Conn // in a request, the longest first
}

// track is an http.Server.ConnState. The server reports a new connection before it accepts the
// next, so there is never more than one above the limit.
func (l *connectionLimiter) track(conn net.Conn, state http.ConnState) {
	if evicted := l.update(conn, state); evicted != nil {
		_ = evicted.Close()
	}
}

// update records the state of a connection, and returns the one to close, if any.
func (l *connectionLimiter) update(conn net.Conn, state http.ConnState) (evicted net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()

	tracked := removeConn(&l.idle, conn) || removeConn(&l.active, conn)
	switch {
	case state == http.StateNew:
		evicted = l.makeRoom()
		l.idle = append(l.idle, conn)
	case !tracked: // it was evicted
	case state == http.StateIdle:
		l.idle = append(l.idle, conn)
	case state == http.StateActive:
		l.active = append(l.active, conn)
	}
	return evicted
}

// makeRoom removes a connection if the limit is reached, and returns it.
func (l *connectionLimiter) makeRoom() net.Conn {
	if len(l.idle)+len(l.active) < l.limit {
		return nil
	}
	// A new connection is idle until its request has been read. If stalled requests could take
	// all places, each new connection would evict the one before it.
	queue := &l.idle
	if len(l.active) > l.limit/2 {
		queue = &l.active
	}
	oldest := (*queue)[0]
	removeConn(queue, oldest)
	return oldest
}

func removeConn(queue *[]net.Conn, conn net.Conn) bool {
	i := slices.Index(*queue, conn)
	if i >= 0 {
		*queue = slices.Delete(*queue, i, i+1)
	}
	return i >= 0
}
