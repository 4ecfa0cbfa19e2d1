package nats

import (
	"context"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

// fakeStream answers each request for its state with the result of lastSeq.
type fakeStream struct {
	jetstream.Stream
	lastSeq func() uint64
}

func (f fakeStream) Info(context.Context, ...jetstream.StreamInfoOpt) (*jetstream.StreamInfo, error) {
	return &jetstream.StreamInfo{State: jetstream.StreamState{LastSeq: f.lastSeq()}}, nil
}

func TestOnlyAMissingMessageCountsAsForgotten(t *testing.T) {
	t.Parallel()
	const told = 100
	for _, test := range []struct {
		name    string
		lastSeq func(s *natsStore) uint64
		want    bool
	}{
		{"the server lacks a message", func(*natsStore) uint64 { return told - 1 }, true},
		{"another Watch gets a message while each answer is on its way", func(s *natsStore) uint64 {
			last := s.told.Load()
			s.note(last + 1)
			return last
		}, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			s := new(natsStore)
			s.note(told)
			c := &connection{stream: fakeStream{lastSeq: func() uint64 { return test.lastSeq(s) }}}
			if _, forgot, err := s.state(t.Context(), c); err != nil || forgot != test.want {
				t.Errorf("got forgot = %v and the error %v, want %v", forgot, err, test.want)
			}
		})
	}
}
