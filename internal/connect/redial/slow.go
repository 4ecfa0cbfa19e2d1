package redial

import (
	"context"
	"sync"
	"time"

	"highlander/internal/connect/servererr"
	"highlander/internal/hooks"
)

const (
	// strainedLoginInterval is the time between two logins while the server itself times requests out, as
	// under a lock. A new connection does no better then, unless the server's name has moved.
	strainedLoginInterval = 15 * time.Second

	// nextTimeoutWithin is how soon such a server answers again. Otherwise it counts as silent.
	nextTimeoutWithin = 5 * time.Second

	// A resting node waits for restingLoginDelay before it logs in, and skips the login up to maxRestingReuses
	// times in a row if a kept connection answers. One login of each node can overload a small server.
	restingLoginDelay = 3 * time.Second
	maxRestingReuses  = 30

	// handOverTime is enough for a connection that has answered, or whose watch is just ending, to be offered.
	handOverTime = 20 * time.Millisecond

	// fullPause is how long Connect waits for a slow connection after a full server has refused a login.
	fullPause = time.Second

	// offerTime is how long a slow connection that has answered waits for a call of Connect.
	offerTime = 15 * time.Second
)

// SlowConns keeps slow connections until a new one has logged in.
//
// A node cannot tell a slow server from an address that has fallen silent, so it logs in again after a
// time-out. But a full or overloaded server serves only the connections that it already has, and most
// clients close a connection when a request's context ends. So the request goes on without its caller,
// and the node continues on whichever connection answers first.
//
// All methods are safe for concurrent use.
type SlowConns[C any] struct {
	discard  func(C)
	answered chan C // offers the kept connections whose requests have ended
	running  sync.WaitGroup

	mu         sync.Mutex
	kept       map[*request]bool
	timedOutAt time.Time // when the server itself last timed a request out
	refusedAt  time.Time // see NoteRefusal
	keptAt     time.Time // when the last connection was kept
	loginAt    time.Time // when the last login began beside a kept connection
	reuses     int       // calls of Connect since the last login
}

// request is a call on a connection, which may outlast its caller.
type request struct {
	ctx   context.Context
	abort context.CancelFunc
	done  chan struct{}
	err   error // set before done is closed
}

// NewSlowConns returns a SlowConns that closes connections with discard.
func NewSlowConns[C any](discard func(C)) *SlowConns[C] {
	return &SlowConns[C]{discard: discard, answered: make(chan C), kept: map[*request]bool{}}
}

// Call calls f, which uses conn, and waits until f returns or ctx ends. The context of f has the values
// of ctx, but ends only when conn is given up. So after an error, the caller must not read what f writes.
//
// If isKept is true, conn no longer belongs to the caller. That is so if ctx has ended first, or if the
// error of f is marked as [servererr.Slow] or [servererr.Locked].
func (s *SlowConns[C]) Call(ctx context.Context, conn C, f func(context.Context) error) (isKept bool, err error) {
	r := s.start(ctx, f)
	select {
	case <-r.done:
		if err = r.err; !isServerTimeout(err) {
			r.abort()
			return false, err
		}
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	s.keep(conn, r)
	return true, err
}

// Keep takes over a connection that has been silent without a request, such as that of a watch. Connect
// may return it once ping has succeeded.
func (s *SlowConns[C]) Keep(conn C, ping func(context.Context) error) {
	s.keep(conn, s.start(context.Background(), ping))
}

func (s *SlowConns[C]) start(ctx context.Context, f func(context.Context) error) *request {
	r := &request{done: make(chan struct{})}
	r.ctx, r.abort = context.WithCancel(context.WithoutCancel(ctx))
	s.running.Go(func() {
		defer close(r.done)
		if r.err = f(r.ctx); isServerTimeout(r.err) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.timedOutAt = time.Now()
		}
	})
	return r
}

func (s *SlowConns[C]) keep(conn C, r *request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.kept[r], s.keptAt = true, time.Now()
	s.running.Go(func() {
		defer r.abort()
		if !s.offer(conn, r) {
			s.discard(conn)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.kept, r)
	})
}

// offer waits for the end of a request, and reports whether Connect has taken its connection.
func (s *SlowConns[C]) offer(conn C, r *request) bool {
	<-r.done
	if hasAnswered := r.err == nil || isServerTimeout(r.err); !hasAnswered || r.ctx.Err() != nil {
		return false
	}
	select {
	case s.answered <- conn:
		return true
	case <-r.ctx.Done():
	case <-time.After(offerTime):
	}
	return false
}

func isServerTimeout(err error) bool {
	cause := servererr.CauseOf(err)
	return cause == servererr.Slow || cause == servererr.Locked
}

// Connect returns a new connection and closes the kept ones, or returns a kept connection that answers
// first. login must return soon after its context ends, and should mark an error as [servererr.Full].
func (s *SlowConns[C]) Connect(ctx context.Context, login func(context.Context) (C, error)) (C, error) {
	if conn, ok := s.reuse(ctx); ok {
		return conn, nil
	}
	if ctx.Err() != nil {
		return *new(C), context.Cause(ctx)
	}

	loginCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	result := make(chan loginResult[C], 1)
	go func() {
		conn, err := login(loginCtx)
		result <- loginResult[C]{conn, err}
	}()

	// The login has a head start, because a kept connection may lead to a former primary.
	var answered <-chan C
	for headStart := time.After(Prompt); ; {
		select {
		case <-headStart:
			answered = s.answered
		case conn := <-answered:
			cancel()
			if late := <-result; late.err == nil {
				s.discard(late.conn)
			}
			return conn, nil
		case r := <-result:
			if r.err == nil {
				s.Drop()
			} else if s.hasKept() {
				if conn, ok := s.await(ctx, pauseAfter(r.err)); ok {
					return conn, nil
				}
			}
			return r.conn, r.err
		}
	}
}

// reuse waits for a kept connection for as long as the server should be spared a login.
func (s *SlowConns[C]) reuse(ctx context.Context) (conn C, ok bool) {
	for maySkip, _ := s.maySkipLogin(ctx); maySkip; {
		conn, ok = s.await(ctx, handOverTime)
		if _, until := s.maySkipLogin(ctx); ok || ctx.Err() != nil || !s.hasKept() || time.Now().After(until) {
			break
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if ok {
		s.reuses++
	} else if len(s.kept) > 0 && ctx.Err() == nil {
		s.reuses, s.loginAt = 0, time.Now()
	}
	return conn, ok
}

// maySkipLogin reports whether a kept connection is preferred to a new one, and until when it may answer.
func (s *SlowConns[C]) maySkipLogin(ctx context.Context) (_ bool, until time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case hooks.IsResting(ctx) && s.reuses < maxRestingReuses:
		return true, s.keptAt.Add(restingLoginDelay)
	case s.isTimingOut() && time.Since(s.loginAt) < strainedLoginInterval:
		return true, s.timedOutAt.Add(nextTimeoutWithin)
	}
	return false, time.Time{}
}

func (s *SlowConns[C]) isTimingOut() bool { return time.Since(s.timedOutAt) < nextTimeoutWithin }

// pauseAfter returns how long to wait for a kept connection after a login has failed. Most errors may
// come from a fail-over, in which the next login must not be delayed.
func pauseAfter(err error) time.Duration {
	if servererr.CauseOf(err) == servererr.Full {
		return fullPause
	}
	return handOverTime
}

// await returns a kept connection that answers within d.
func (s *SlowConns[C]) await(ctx context.Context, d time.Duration) (conn C, ok bool) {
	select {
	case conn, ok = <-s.answered:
	case <-time.After(d):
	case <-ctx.Done():
	}
	return conn, ok
}

func (s *SlowConns[C]) hasKept() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.kept) > 0
}

// NoteRefusal records that the server has refused an additional connection.
func (s *SlowConns[C]) NoteRefusal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refusedAt = time.Now()
}

// IsServerStrained reports whether a connection is kept, or the server has just timed a request out or
// refused a connection. Only Connect should log in then.
func (s *SlowConns[C]) IsServerStrained() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.kept) > 0 || s.isTimingOut() || time.Since(s.refusedAt) < strainedLoginInterval
}

// Drop ends the requests of the kept connections, which are then closed.
func (s *SlowConns[C]) Drop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.kept {
		r.abort()
	}
	clear(s.kept)
}

// Close closes the kept connections and waits for that. No other method may be running.
func (s *SlowConns[C]) Close() {
	s.Drop()
	s.running.Wait()
}
