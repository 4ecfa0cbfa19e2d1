package postgres

import (
	"context"
	"sync"
	"time"

	"highlander/internal/stores/sqlstore"
)

// unclaimedTime is how long a new connection waits for a caller. The next watch may have to wait for
// another login first.
const unclaimedTime = 10 * time.Second

// loginQueue opens connections, one at a time.
//
// A login goes on when its caller gives up, and each login that times out gives the next more time.
// Otherwise an overloaded server or pooler would spend all its time on logins that are abandoned, and
// never recover.
type loginQueue struct {
	connect      func(context.Context) (conn, error)
	firstTimeout func() time.Duration

	unclaimed *slot         // in use during a login
	exceeded  time.Duration // the timeout of the last login, if it has timed out; owned by the user of unclaimed

	ctx     context.Context // ends a login
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newLoginQueue(connect func(context.Context) (conn, error)) *loginQueue {
	q := &loginQueue{connect: connect, unclaimed: newSlot(unclaimedTime)}
	q.firstTimeout = func() time.Duration { return sqlstore.LoginTimeout }
	q.ctx, q.cancel = context.WithCancel(context.Background())
	return q
}

// take returns a connection that then belongs to the caller. It is a new one, or that of a login
// for which an earlier caller did not wait.
func (q *loginQueue) take(ctx context.Context) (conn, error) {
	select {
	case c := <-q.unclaimed.free:
		if c != nil {
			q.unclaimed.release(nil)
			return c, nil
		}
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}

	opened, failed := make(chan conn), make(chan error, 1)
	q.running.Go(func() {
		c, err := q.login(ctx)
		if err != nil {
			q.unclaimed.release(nil)
			failed <- err
			return
		}
		select {
		case opened <- c:
			q.unclaimed.release(nil)
		case <-ctx.Done():
			q.unclaimed.release(c)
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

func (q *loginQueue) login(caller context.Context) (conn, error) {
	timeout := min(max(q.firstTimeout(), 2*q.exceeded), sqlstore.LoginTimeout)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(caller), timeout)
	defer cancel()
	defer context.AfterFunc(q.ctx, cancel)()

	c, err := q.connect(ctx)
	q.exceeded = 0
	if ctx.Err() != nil {
		q.exceeded = timeout
	}
	return c, err
}

// close is called when no call of take runs any more.
func (q *loginQueue) close() {
	q.cancel()
	q.running.Wait()
	q.unclaimed.close()
}
