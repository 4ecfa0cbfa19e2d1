// Package nats keeps leases in a key-value bucket of NATS JetStream. See docs/clusters/nats.md.
//
// Importing the package lets highlander.Open accept its URLs:
//
//	import _ "highlander/nats"
//
//	cluster, err := highlander.Open(ctx, "nats://nats-1,nats-2,nats-3/app?replicas=3")
//
// [Open] also takes options, and [New] takes the program's own client options.
package nats

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"highlander/internal/base/retry"
	"highlander/internal/connect/redial"
	"highlander/store"
)

const (
	// markerTTL is how long the bucket keeps the mark of a deleted record.
	markerTTL = time.Hour

	// pingInterval is how often a connection is pinged. It is slow after maxSilence without an answer.
	pingInterval = time.Second

	// keepTime is how long a slow connection or a login may stay unanswered before it is closed.
	keepTime = time.Minute
)

// operation is the header of a message that deletes a record.
const operation = "KV-Operation"

// The servers of a replicated bucket may be out of step for a moment: what contradicts the
// last news is asked for lagTries times, with pauses of lagPause.
const (
	lagPause = 5 * time.Millisecond
	lagTries = 10
)

// natsStore keeps each record in the last message of a subject of its own, as a key-value
// bucket does.
type natsStore struct {
	bucket   jetstream.KeyValueConfig
	ttl      time.Duration // of the node's leases
	log      *slog.Logger
	warnOnce sync.Once

	dialer     *dialer
	logins     *redial.SharedLogin[*connection]
	slow       *redial.SlowConns[*connection]
	connecting chan struct{} // has room for one, and so locks conn
	conn       *activeConn   // nil before the first login

	life    context.Context // until Close
	end     context.CancelFunc
	pinging sync.WaitGroup

	told atomic.Uint64 // the number of the last message that a Watch has told of
}

// Swap implements store.Store.
func (s *natsStore) Swap(ctx context.Context, records ...store.Record) error {
	c, err := s.connect(ctx)
	if err != nil {
		return err
	}
	if !c.watched.Load() {
		return errors.New("the connection has broken, and Watch has not begun on the new one")
	}
	errs := make([]error, len(records))
	var writing sync.WaitGroup
	for n, r := range records {
		write := s.write
		if n == 0 && r.Revision != "" {
			write = s.writeUrgently
		}
		writing.Go(func() { errs[n] = write(ctx, c.connection, r) })
	}
	writing.Wait()

	err = cmp.Or(errs...)
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("%w: %w", errNoAnswer, err)
	}
	return c.explain(err)
}

// writeUrgently repeats a write, such as a renewal, until one is answered: those that went to
// a hung leader are lost. The record has a revision, so at most one of them takes effect.
func (s *natsStore) writeUrgently(ctx context.Context, c *connection, r store.Record) error {
	_, err := repeat(ctx, c, func(ctx context.Context) (struct{}, error) { return struct{}{}, s.write(ctx, c, r) }, nil)
	return err
}

// write writes one record if it has the revision that is stored.
func (s *natsStore) write(ctx context.Context, c *connection, r store.Record) error {
	for try := 1; ; try++ {
		err := s.tryToWrite(ctx, c, r)
		refused := new(jetstream.APIError)
		if !errors.As(err, &refused) ||
			refused.ErrorCode != jetstream.JSErrCodeStreamWrongLastSequence && refused.ErrorCode != jetstream.JSErrCodeStreamWrongLastSequenceConstant {
			return err
		}
		if c.stream.CachedInfo().Config.Replicas == 1 || try == lagTries {
			return nil // the revision is not the stored one
		}
		if !retry.Sleep(ctx, lagPause) {
			return context.Cause(ctx)
		}
	}
}

func (s *natsStore) tryToWrite(ctx context.Context, c *connection, r store.Record) (err error) {
	number, _, _ := strings.Cut(r.Revision, ".")
	revision, _ := strconv.ParseUint(number, 10, 64)
	switch {
	case r.Value != "" && r.Revision == "":
		_, err = c.bucket.Create(ctx, r.Key, []byte(r.Value)) // also replaces the mark of a deleted record
	case r.Value != "":
		_, err = c.bucket.Update(ctx, r.Key, []byte(r.Value), revision)
	case r.Revision != "":
		// Purge of the bucket would take a time that grows with the number of records.
		m := &nats.Msg{Subject: s.subject(r.Key), Header: nats.Header{operation: {"PURGE"}}}
		_, err = c.js.PublishMsg(ctx, m, jetstream.WithExpectLastSequencePerSubject(revision), jetstream.WithMsgTTL(markerTTL))
	}
	return err
}

func (s *natsStore) subject(key string) string { return "$KV." + s.bucket.Bucket + "." + key }

// Close implements store.Store.
func (s *natsStore) Close() error {
	if s.conn != nil {
		s.conn.Close()
	}
	s.end()
	s.pinging.Wait()
	s.logins.Close()
	s.slow.Close()
	return nil
}
