package nats

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"highlander/internal/base/retry"
	"highlander/internal/connect/redial"
	"highlander/internal/hooks"
)

const (
	// deleteTime is how long a node waits before it makes the bucket: the server may still be
	// deleting an old one, and would delete the new files as well.
	deleteTime = 50 * time.Millisecond

	// A request to the JetStream API is repeated every requestInterval, for requestTimeout.
	requestInterval = 500 * time.Millisecond
	requestTimeout  = 5 * time.Second
	maxRequests     = int(requestTimeout / requestInterval)

	restingExtraTime = 5 * time.Second
)

// deletedAdvisory begins the subject on which the server announces that a stream was deleted.
const deletedAdvisory = "$JS.EVENT.ADVISORY.STREAM.DELETED."

// connection is a connection to the server that is not used again after it breaks. The
// client does not reconnect by itself, as the server may have forgotten writes
// meanwhile.
type connection struct {
	*nats.Conn
	version string // of the server
	js      jetstream.JetStream
	bucket  jetstream.KeyValue
	stream  jetstream.Stream // of the bucket

	// watched lets Swap write: a Watch has begun on this connection, or this store has had
	// no Watch yet. Otherwise revisions may be older than a restore of the server.
	watched atomic.Bool
}

// activeConn is a connection from when connect chooses it until it breaks or is set aside as slow.
type activeConn struct {
	*connection
	active   context.Context
	setAside func() // keeps the connection open while a new one logs in
}

// connect returns the connection, and makes one if there is none that is active.
func (s *natsStore) connect(ctx context.Context) (*activeConn, error) {
	select {
	case s.connecting <- struct{}{}:
		defer func() { <-s.connecting }()
	case <-ctx.Done():
		return nil, fmt.Errorf("there is no connection to NATS yet: %w", context.Cause(ctx))
	}
	if s.conn != nil && !s.conn.IsClosed() && s.conn.active.Err() == nil {
		return s.conn, nil
	}
	c, err := s.slow.FirstToAnswer(ctx, s.logins.Take)
	if err != nil {
		if progress := s.dialer.progress.Load(); progress != nil && ctx.Err() != nil {
			err = *progress
		}
		return nil, err
	}
	s.logins.Cancel() // the login is still running if a kept connection has answered first

	active, end := context.WithCancel(s.life)
	s.conn = &activeConn{c, active, sync.OnceFunc(func() {
		s.slow.Keep(c, func(ctx context.Context) error { return s.probe(ctx, c) })
		end()
	})}
	chosen := s.conn
	s.pinging.Go(func() { chosen.ping(ctx) })
	return s.conn, nil
}

// ping sets the connection aside when the server does not answer. Package nats would close it.
// caller only tells whether the node rests.
func (c *activeConn) ping(caller context.Context) {
	defer c.setAside()
	for retry.Sleep(c.active, pingInterval) {
		if c.FlushTimeout(patience(caller, maxSilence)) != nil {
			return
		}
	}
}

// probe waits until a slow connection can serve a Watch again.
func (s *natsStore) probe(ctx context.Context, c *connection) error {
	ctx, cancel := context.WithTimeout(ctx, keepTime)
	defer cancel()
	for {
		if err := c.FlushWithContext(ctx); err != nil {
			return err
		}
		limited, cancel := context.WithTimeout(ctx, requestTimeout)
		messages, err := s.consume(limited, c)
		cancel()
		if err == nil {
			messages.stop()
		}
		if !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	}
}

// patience lengthens a timeout for a resting node.
func patience(ctx context.Context, timeout time.Duration) time.Duration {
	if hooks.IsResting(ctx) {
		return timeout + restingExtraTime
	}
	return timeout
}

// login makes a connection, and opens the bucket.
func (s *natsStore) login(ctx context.Context) (*connection, error) {
	conn, err := s.dialer.dial(ctx)
	if err != nil {
		return nil, err
	}
	c := &connection{Conn: conn, version: conn.ConnectedServerVersion()}
	c.watched.Store(s.told.Load() == 0)
	s.dialer.progress.Store(&errNoAnswer)
	if err = c.open(ctx, s.bucket); err == nil {
		err = s.checkBucket(c)
	}
	if err != nil {
		err = c.explain(err)
		c.Close()
		return nil, err
	}
	return c, nil
}

// open opens the bucket, and makes it if there is none.
func (c *connection) open(ctx context.Context, bucket jetstream.KeyValueConfig) (err error) {
	if c.js, err = jetstream.New(c.Conn); err != nil {
		return err
	}
	c.bucket, err = request(ctx, c, func(ctx context.Context) (jetstream.KeyValue, error) { return c.js.KeyValue(ctx, bucket.Bucket) }, nil)
	if errors.Is(err, jetstream.ErrBucketNotFound) {
		retry.Sleep(ctx, deleteTime)
		c.bucket, err = request(ctx, c, func(ctx context.Context) (jetstream.KeyValue, error) { return c.js.CreateKeyValue(ctx, bucket) }, nil)
	}
	if err != nil {
		return err
	}

	name := "KV_" + bucket.Bucket
	c.stream, err = request(ctx, c, func(ctx context.Context) (jetstream.Stream, error) { return c.js.Stream(ctx, name) }, nil)
	if err != nil {
		return err
	}

	// A Watch does not notice that the bucket was deleted, so the holder of a lease
	// would not put its record back.
	_, err = c.Subscribe(deletedAdvisory+name, func(*nats.Msg) { c.Close() })
	return err
}

// checkBucket refuses a bucket on which leases cannot work, and warns once of a risky one.
// Others may have made it.
func (s *natsStore) checkBucket(c *connection) error {
	name, made := s.bucket.Bucket, c.stream.CachedInfo().Config
	edit := "nats stream edit " + made.Name
	switch {
	case made.MaxMsgsPerSubject != 1 || !made.AllowMsgTTL: // deleted records would come back
		return fmt.Errorf("bucket %q: it has to be made with a history of 1 and a marker TTL, on NATS 2.11 or later; name a new bucket, or run: nats kv edit %s --history=1 --marker-ttl=1h",
			name, name)
	case made.Replicas < s.bucket.Replicas:
		return fmt.Errorf("bucket %q is on %d of the servers, and replicas=%d is asked for; to change it: %s --replicas=%d",
			name, made.Replicas, s.bucket.Replicas, edit, s.bucket.Replicas)
	case made.MaxAge > 0 && made.MaxAge <= 2*s.ttl: // no lease begins for a TTL after a record has vanished
		return fmt.Errorf("bucket %q deletes records after %v (max_age), and leases need them to stay; to change it: %s --max-age=0",
			name, made.MaxAge, edit)
	}

	s.warnOnce.Do(func() {
		if made.MaxAge > 0 {
			s.log.Warn("the NATS bucket deletes old records, which delays hand-overs", "bucket", name, "max_age", made.MaxAge, "remedy", edit+" --max-age=0")
		}
		if made.Replicas == 1 && s.bucket.Replicas == 0 && c.ConnectedClusterName() != "" {
			s.log.Warn("the NATS bucket has one replica in a cluster; children stop while its server is down", "bucket", name, "remedy", edit+" --replicas=3")
		}
	})
	return nil
}

// request repeats a request to the JetStream API until one is answered. JetStream drops those
// that arrive during an election, so a single one would wait long past its end. Results that
// come too late go to discard, unless that is nil.
func request[T any](ctx context.Context, c *connection, do func(context.Context) (T, error), discard func(T)) (T, error) {
	limited, cancel := context.WithTimeout(ctx, patience(ctx, requestTimeout))
	defer cancel()
	answer, err := repeat(limited, c, do, discard)
	if err != nil && ctx.Err() == nil && limited.Err() != nil {
		return answer, errNoAnswer
	}
	return answer, err
}

// repeat calls do every requestInterval, up to maxRequests times, and returns the first result or
// error. The server does not answer a request that it denies, so each repetition checks for a denial.
//
// A resting node sends only one request. The consumers of a crowd's repetitions would keep a slow server
// overloaded.
func repeat[T any](ctx context.Context, c *connection, do func(context.Context) (T, error), discard func(T)) (T, error) {
	before := c.serverError()
	answer, errs := redial.Race[T]{
		Hosts:    1,
		Interval: requestInterval,
		Try: func(ctx context.Context, _ int) (none T, _ error) {
			if err := c.serverError(); err != before && errors.Is(err, nats.ErrPermissionViolation) {
				return none, err
			}
			return do(ctx)
		},
		MayRetry: func(server redial.Host) bool { return server.Running < maxRequests && !hooks.IsResting(ctx) },
		Discard:  discard,
	}.Run(ctx)
	return answer, cmp.Or(errs...)
}
