package nats

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"highlander/internal/base/retry"
	"highlander/store"
)

// A consumer lives on one server, and nothing announces its end when that server dies. So it
// sends a heartbeat when it was idle for heartbeatInterval, and counts as lost after maxSilence.
const (
	heartbeatInterval = 500 * time.Millisecond
	maxSilence        = 2 * time.Second
)

var (
	errSilent = errors.New("the consumer of the bucket sends nothing; its server may be down")
	errLost   = errors.New("messages were lost between the servers")
)

// Watch implements store.Store. After an error it closes the connection, and the next call
// makes a new one, unless only the consumer was lost. A slow connection stays open until then.
func (s *natsStore) Watch(ctx context.Context, tell func(store.Changes)) error {
	c, err := s.connect(ctx)
	if err != nil {
		return err
	}
	began, hasRead := time.Now(), false
	watching, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(c.active, stop)()
	err = s.watch(watching, c.connection, func(changes store.Changes) {
		hasRead = true
		tell(changes)
	})

	switch {
	case ctx.Err() != nil:
		// A server may answer pings while its JetStream hangs, or while it is cut off from the others.
		if !hasRead && time.Since(began) > requestInterval {
			c.setAside()
		}
		return context.Cause(ctx)
	case err == nil, errors.Is(err, errSilent):
		return err // the connection may be fine, and the next consumer on another server
	case watching.Err() != nil, errors.Is(err, errNoAnswer):
		c.setAside()
		return c.explain(errNoAnswer)
	}
	err = c.explain(err)
	c.Close()
	return err
}

func (s *natsStore) watch(ctx context.Context, c *connection, tell func(store.Changes)) error {
	// The watcher of package jetstream may say that these are all records when one is missing that
	// is written at that moment.
	messages, err := request(ctx, c, func(ctx context.Context) (*consumer, error) { return s.consume(ctx, c) }, (*consumer).stop)
	if err != nil {
		return err
	}
	defer messages.stop()

	all, last, err := s.readAll(ctx, c, messages)
	if err != nil {
		return err
	}
	if all.Forgot {
		s.told.Store(0)
	}
	s.note(last)
	c.watched.Store(true)
	tell(all)

	for {
		m, number, err := messages.next(ctx)
		switch {
		case errors.Is(err, errSilent):
			return nil // if more than the consumer is gone, the next Watch reports it
		case err != nil:
			return err
		case m != nil:
			s.note(number)
			tell(store.Changes{Records: []store.Record{s.record(m)}})
		}
	}
}

// readAll receives messages until they amount to all that the leader of the bucket had when it
// was asked. It also returns the number of the last one.
func (s *natsStore) readAll(ctx context.Context, c *connection, messages *consumer) (all store.Changes, last uint64, err error) {
	state, forgot, err := s.state(ctx, c)
	if err != nil {
		return all, 0, err
	}

	records, missing := map[string]store.Record{}, state.Subjects
	for len(missing) > 0 || state.Msgs > 0 && last < state.LastSeq {
		m, number, err := messages.next(ctx)
		if err != nil {
			return all, 0, err
		}
		// A heartbeat counts, too: the newest message may have been purged, or have expired.
		last = max(last, number)

		if m != nil {
			r := s.record(m)
			records[r.Key] = r
			delete(missing, m.Subject)
		} else if len(missing) > 0 { // these may have gone in the same way
			now, _, err := s.state(ctx, c)
			if err != nil {
				return all, 0, err
			}
			maps.DeleteFunc(missing, func(subject string, _ uint64) bool { return now.Subjects[subject] == 0 })
		}
	}
	maps.DeleteFunc(records, func(_ string, r store.Record) bool { return r.Revision == "" })
	return store.Changes{All: true, Forgot: forgot, Records: slices.Collect(maps.Values(records))}, last, nil
}

// consumer receives the last message of each record, and then all new ones.
type consumer struct {
	messages *nats.Subscription
	received uint64

	stream, name string
}

// message is a message of the bucket.
type message struct {
	*nats.Msg
	meta *nats.MsgMetadata
}

// consume creates a consumer. JetStream places it at random, even on a server that has just
// died, and then does not answer.
func (s *natsStore) consume(ctx context.Context, c *connection) (*consumer, error) {
	messages, err := c.SubscribeSync(c.NewInbox())
	if err != nil {
		return nil, err
	}
	created := &consumer{messages: messages}
	push, err := c.stream.CreatePushConsumer(ctx, jetstream.ConsumerConfig{
		DeliverSubject: messages.Subject,
		FilterSubject:  s.subject(">"),
		DeliverPolicy:  jetstream.DeliverLastPerSubjectPolicy,
		AckPolicy:      jetstream.AckNonePolicy,
		IdleHeartbeat:  heartbeatInterval,
		MemoryStorage:  true,
		Replicas:       1,
	})
	if err != nil {
		created.stop()
		return nil, err
	}
	created.stream, created.name = push.CachedInfo().Stream, push.CachedInfo().Name
	return created, nil
}

// stop unsubscribes. The server then deletes the consumer by itself.
func (c *consumer) stop() { _ = c.messages.Unsubscribe() }

// next returns the next message and its number in the bucket. For a heartbeat it returns nil, and
// the number up to which the consumer has sent all messages that exist.
func (c *consumer) next(ctx context.Context) (*message, uint64, error) {
	limited, cancel := context.WithTimeout(ctx, patience(ctx, maxSilence))
	defer cancel()
	m, err := c.messages.NextMsgWithContext(limited)
	switch {
	case errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil:
		return nil, 0, errSilent
	case err != nil:
		return nil, 0, err
	case m.Reply == "":
		number, err := c.heartbeat(m.Header)
		return nil, number, err
	}

	meta, err := m.Metadata()
	if err != nil {
		return nil, 0, err
	}
	// The server does not let a client forge the metadata. But a client can have a consumer of its own
	// stream deliver to this inbox.
	if meta.Stream != c.stream || meta.Consumer != c.name {
		return nil, 0, fmt.Errorf("the consumer %q of the stream %q has sent a message to this node's inbox", meta.Consumer, meta.Stream)
	}
	if c.received++; meta.Sequence.Consumer != c.received {
		return nil, 0, errLost
	}
	return &message{m, meta}, meta.Sequence.Stream, nil
}

func (c *consumer) heartbeat(h nats.Header) (number uint64, err error) {
	switch {
	case h.Get("Status") != "100":
		return 0, fmt.Errorf("the consumer of the bucket has ended: %s %s", h.Get("Status"), h.Get("Description"))
	case h.Get("Nats-Last-Consumer") != strconv.FormatUint(c.received, 10):
		return 0, errLost
	}
	return strconv.ParseUint(h.Get("Nats-Last-Stream"), 10, 64)
}

// note notes that a Watch tells of a message. Another Watch may be further.
func (s *natsStore) note(number uint64) {
	for last := s.told.Load(); last < number && !s.told.CompareAndSwap(last, number); {
		last = s.told.Load()
	}
}

// state returns what is in the bucket, and whether the server has forgotten a message that a
// Watch reported before this call.
func (s *natsStore) state(ctx context.Context, c *connection) (state jetstream.StreamState, forgot bool, err error) {
	told := s.told.Load() // another Watch may go on to report messages that are newer than the answer
	for range lagTries {
		info, err := request(ctx, c, func(ctx context.Context) (*jetstream.StreamInfo, error) {
			return c.stream.Info(ctx, jetstream.WithSubjectFilter(s.subject(">")))
		}, nil)
		if err != nil {
			return state, false, err
		}
		state = info.State
		if forgot = state.LastSeq < told; !forgot || !retry.Sleep(ctx, lagPause) {
			break
		}
	}
	return state, forgot, nil
}

func (s *natsStore) record(m *message) store.Record {
	r := store.Record{Key: strings.TrimPrefix(m.Subject, s.subject(""))}
	if m.Header.Get(operation) != "" || m.Header.Get(jetstream.MarkerReasonHeader) != "" {
		return r // deleted
	}
	// The time keeps revisions unique when the server forgets a message and uses its number
	// again.
	r.Revision = fmt.Sprintf("%d.%d", m.meta.Sequence.Stream, m.meta.Timestamp.UnixNano())
	r.Value = cmp.Or(string(m.Data), " ") // "" was written by hand
	return r
}
