package postgres

import (
	"context"
	"time"
)

// spareIdleTime is how long the spare connection stays open after its last statement. It spans two
// renewals on a slow server, each of which would cost a login otherwise.
const spareIdleTime = 5 * time.Second

// slot holds at most one connection, which statements use in turn.
type slot struct {
	// free holds the connection while nobody uses it; nil if it has to be opened. Whoever receives
	// from it must call release.
	free chan conn

	idle    *time.Timer // closes an idle connection; nil if that stays open
	idleFor time.Duration
}

// newSlot returns a slot that closes its connection after idleFor without use, or never if that is zero.
func newSlot(idleFor time.Duration) *slot {
	s := &slot{free: make(chan conn, 1), idleFor: idleFor}
	s.free <- nil
	if idleFor > 0 {
		s.idle = time.AfterFunc(idleFor, s.closeIdle)
		s.idle.Stop()
	}
	return s
}

// acquire waits for the connection, and opens it if there is none. Unless acquire fails, the caller must
// call release.
func (s *slot) acquire(ctx context.Context, open func(context.Context) (conn, error)) (c conn, err error) {
	select {
	case c = <-s.free:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if c == nil {
		if c, err = open(ctx); err != nil {
			s.release(nil)
		}
	}
	return c, err
}

func (s *slot) release(c conn) {
	s.free <- c
	if s.idle != nil && c != nil {
		s.idle.Reset(s.idleFor)
	}
}

// takeIdle removes and returns the connection, or returns nil if there is none or it is in use.
func (s *slot) takeIdle() conn {
	select {
	case c := <-s.free:
		s.free <- nil
		return c
	default:
		return nil
	}
}

func (s *slot) closeIdle() {
	if c := s.takeIdle(); c != nil {
		c.close()
	}
}

// close is called when no statement runs any more.
func (s *slot) close() {
	if s.idle != nil {
		s.idle.Stop()
	}
	s.closeIdle()
}
