package redis

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"highlander/internal/base/retry"
	"highlander/internal/connect/redial"
)

// loginPatience is how long a node waits for a step of a login before it begins another login.
const loginPatience = 1250 * time.Millisecond

// maxBacklog is how many messages can be queued for a Watch, which verifies all of them with one read.
// Further messages wait in the socket.
const maxBacklog = 256

// subscription is a connection that receives the changes. It can outlast a Watch.
type subscription struct {
	pool     *pool
	run      string // the server's run id at the last read, or ""
	messages *redis.PubSub
	channel  string
	received chan any // messages, confirmations, and BUSY errors

	life context.Context // ends when the connection breaks or is closed
	end  context.CancelCauseFunc
}

// login finds the primary and subscribes there. It fails if the primary changes meanwhile.
func (s *redisStore) login(ctx context.Context, opts redial.LoginOptions) (*subscription, error) {
	primary, err := s.source.connect(ctx)
	if err != nil {
		return nil, err
	}
	ctx, end := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer end(nil)
	running.Go(func() { end(s.source.awaitMove(ctx, primary, nil)) })

	var subscribed atomic.Int32
	sub, err := redial.HedgeLogin(ctx, &running, func(ctx context.Context, progress *redial.Progress) (*subscription, error) {
		return s.tryLogin(ctx, primary, opts.NeedsNewConn, progress, &subscribed)
	}, s.unsubscribe)
	if primary.isProgramClient() { // it cannot be replaced
		primary.silent.Store(isTimeout(err))
	}
	if err == nil {
		primary.closeOutdated(ctx, s.hash, opts.NeedsNewConn)
	}
	return sub, err
}

func (s *redisStore) tryLogin(ctx context.Context, primary *pool, needsNew bool, progress *redial.Progress, subscribed *atomic.Int32) (*subscription, error) {
	if progress.Attempt > 0 {
		primary.silent.Store(true)
	}
	progress.Waiting(primary.timeout + loginPatience) // the dialer of a program reports nothing

	sub := &subscription{pool: s.source.poolFor(primary, needsNew), channel: s.channel, received: make(chan any, maxBacklog)}
	sub.life, sub.end = context.WithCancelCause(withDialReport(context.Background(), func(conn net.Conn, lookup redial.Lookup) {
		progress.Connected(conn.RemoteAddr().String(), lookup, loginPatience)
		context.AfterFunc(sub.life, func() { _ = conn.Close() }) // go-redis cannot interrupt a login
	}))
	sub.messages = sub.pool.Subscribe(sub.life)
	go sub.read()

	// A new pool logs in too, before it can replace a slow one. Both logins run at once to save
	// round trips, except on a server that was silent.
	pingPool := sync.OnceValue(func() error { return sub.pool.ping(ctx, s.hash) })
	isNew := sub.pool.answers.Load() == 0
	if isNew && sub.pool == primary {
		go func() { _ = pingPool() }()
	}
	err := sub.awaitConfirmation(ctx)
	if err == nil && subscribed.Add(1) > 1 && !retry.Sleep(ctx, redial.Interval) {
		err = context.Cause(ctx) // after a hang, both attempts are answered, and the other one has finished
	}
	if err == nil && isNew {
		progress.Waiting(primary.timeout + loginPatience)
		err = pingPool()
		if _, isReply := errors.AsType[redis.Error](err); isReply && !isFull(err) {
			err = nil // the read of the Watch gets a more telling error
		}
	}
	if err != nil {
		s.unsubscribe(sub)
		return nil, s.source.explainLogin(primary.addr, err)
	}
	return sub, nil
}

func (s *redisStore) unsubscribe(sub *subscription) {
	sub.end(nil)
	go func() { _ = sub.messages.Close() }() // Close waits for a call that hangs
	s.source.release(sub.pool)
}

// keep offers a subscription to the next Watch once it and its pool have answered.
func (s *redisStore) keep(sub *subscription) {
	s.subscriptions.Keep(sub, func(ctx context.Context) error {
		go sub.repeat()
		if err := sub.awaitConfirmation(ctx); err != nil {
			return markCause(err)
		}
		// If the pool's only connection is still busy, the ping needs a new login. The server may refuse that
		// login, which is no reason to give up the subscription.
		if err := sub.pool.ping(ctx, s.hash); !isFull(err) && !isClosed(err) && !redis.IsAuthError(err) {
			return markCause(err)
		}
		return nil
	})
}

// read subscribes, and passes on what arrives. go-redis would reconnect after an error, and lose messages.
func (sub *subscription) read() {
	sub.repeat()
	for sub.life.Err() == nil {
		received, err := sub.messages.Receive(sub.life)
		if redis.HasErrorPrefix(err, "BUSY ") {
			received = err
		} else if err != nil {
			sub.end(err)
			return
		}
		select {
		case sub.received <- received:
		case <-sub.life.Done():
		}
	}
}

// repeat sends SUBSCRIBE, which the server confirms each time. PING would take another right.
func (sub *subscription) repeat() {
	if err := sub.messages.Subscribe(sub.life, sub.channel); err != nil {
		sub.end(err)
	}
}

// next returns the next message, or nil for a confirmation.
func (sub *subscription) next(ctx context.Context) (*redis.Message, error) {
	select {
	case received := <-sub.received:
		m, _ := received.(*redis.Message)
		err, _ := received.(error)
		return m, err
	case <-sub.life.Done():
		return nil, context.Cause(sub.life)
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// awaitConfirmation discards the messages before the next confirmation.
func (sub *subscription) awaitConfirmation(ctx context.Context) error {
	for {
		if m, err := sub.next(ctx); m == nil {
			return err
		}
	}
}

// receive waits for a message, and returns it with the backlog behind it. It returns errSilent if a quiet
// connection gives no sign of life.
func (sub *subscription) receive(ctx context.Context) (batch []*message, _ error) {
	for len(batch) == 0 || (len(sub.received) > 0 && len(batch) < maxBacklog) {
		limited, cancel := context.WithTimeoutCause(ctx, quietInterval+sub.pool.timeout, errSilent)
		ask := time.AfterFunc(quietInterval, sub.repeat)
		received, err := sub.next(limited)
		ask.Stop()
		cancel()
		if err != nil {
			return nil, err
		}
		if received != nil {
			m, err := parseMessage(received.Payload)
			if err != nil {
				return nil, err
			}
			batch = append(batch, &m)
		}
	}
	return batch, nil
}
