package postgres

import (
	"context"
	"sync"
	"time"

	"highlander/internal/stores/sqlstore"
)

const (
	// spareIdleTime is how long the spare connection stays open after its last statement.
	spareIdleTime = 2 * time.Second

	// longestLogin is how much time a login gets at most, unless the TTL is longer.
	longestLogin = 10 * time.Second
)

// slot holds at most one connection, which statements use in turn.
//
// A login goes on when the statement that began it gives up, and each one that times out gives the
// next more time. Otherwise an overloaded server or pooler would spend all its time on logins that
// are abandoned, and never recover.
type slot struct {
	// free holds the connection while nobody uses it; nil if it has to be opened. Whoever receives
	// from it must call use.
	free chan conn

	connect func(context.Context) (conn, error)
	idle    *time.Timer // closes an idle connection; nil if that stays open
	idleFor time.Duration

	firstTimeout, longestTimeout time.Duration // of a login
	loginFor                     time.Duration // timeout of the next login; owned by the user of the slot

	ctx    context.Context // ends a login
	cancel context.CancelFunc
	logins sync.WaitGroup
}

func newSlot(connect func(context.Context) (conn, error), ttl time.Duration) *slot {
	s := &slot{free: make(chan conn, 1), connect: connect, firstTimeout: sqlstore.FirstLoginTimeout(ttl), longestTimeout: max(ttl, longestLogin)}
	s.loginFor = s.firstTimeout
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.free <- nil
	return s
}

// newSpareSlot returns a slot that closes its connection when that is idle.
func newSpareSlot(connect func(context.Context) (conn, error), ttl time.Duration) *slot {
	s := newSlot(connect, ttl)
	s.closeAfter(spareIdleTime)
	return s
}

// newLoginSlot returns a slot for take. Its logins get the longest timeout at once, since a watch
// has a timeout of its own.
func newLoginSlot(connect func(context.Context) (conn, error), ttl time.Duration) *slot {
	s := newSlot(connect, ttl)
	s.firstTimeout, s.loginFor = s.longestTimeout, s.longestTimeout
	s.closeAfter(longestLogin) // the next watch may have to log in to the other slot first
	return s
}

func (s *slot) closeAfter(idleFor time.Duration) {
	s.idle, s.idleFor = time.AfterFunc(idleFor, s.closeIdle), idleFor
	s.idle.Stop()
}

// take returns a connection that then belongs to the caller. It is a new one, or that of a login
// for which an earlier caller did not wait.
func (s *slot) take(ctx context.Context) (c conn, err error) {
	select {
	case c = <-s.free:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if c == nil {
		if c, err = s.open(ctx); err != nil {
			return nil, err
		}
	}
	s.release(nil)
	return c, nil
}

// use calls f with the connection that the caller has received from free, and gives that back.
func (s *slot) use(ctx context.Context, c conn, f func(conn) error) error {
	if ctx.Err() != nil {
		s.release(c)
		return context.Cause(ctx)
	}
	if c == nil {
		var err error
		if c, err = s.open(ctx); err != nil {
			return err
		}
	}

	err := f(c)
	if err != nil && !isTableError(err) { // the connection may lead to a former primary
		c.close()
		c = nil
	}
	s.release(c)
	return err
}

// open returns a new connection. After an error, the slot is released when the login has ended.
func (s *slot) open(ctx context.Context) (conn, error) {
	opened, failed := make(chan conn), make(chan error, 1)
	s.logins.Go(func() {
		c, err := s.login()
		if err != nil {
			s.release(nil)
			failed <- err
			return
		}
		select {
		case opened <- c:
		case <-ctx.Done():
			s.release(c)
		}
	})

	select {
	case c := <-opened:
		return c, nil
	case err := <-failed:
		return nil, err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func (s *slot) login() (conn, error) {
	ctx, cancel := context.WithTimeout(s.ctx, s.loginFor)
	defer cancel()
	c, err := s.connect(ctx)
	if ctx.Err() != nil {
		s.loginFor = min(2*s.loginFor, s.longestTimeout)
	} else {
		s.loginFor = s.firstTimeout
	}
	return c, err
}

func (s *slot) release(c conn) {
	s.free <- c
	if s.idle != nil && c != nil {
		s.idle.Reset(s.idleFor)
	}
}

// closeIdle closes the connection unless it is in use.
func (s *slot) closeIdle() {
	select {
	case c := <-s.free:
		if c != nil {
			c.close()
		}
		s.free <- nil
	default:
	}
}

// close is called when no statement runs any more.
func (s *slot) close() {
	s.cancel()
	s.logins.Wait()
	if s.idle != nil {
		s.idle.Stop()
	}
	if c := <-s.free; c != nil {
		c.close()
	}
	s.free <- nil
}
