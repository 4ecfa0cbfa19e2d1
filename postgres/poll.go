package postgres

import (
	"context"
	"sync"
	"time"

	"highlander/store"
)

// polling is the store of a node that reads the table at intervals. It implements store.Store and
// store.TokenFloor.
type polling struct {
	*store.Poller
	table    *table
	announce func() // logs, once, that deaths cannot be proved
}

func newPolling(t *table, connect func(context.Context) (conn, error), o store.Options) *polling {
	s := &source{table: t, connect: connect, shared: make(chan conn, 1)}
	s.shared <- nil
	return &polling{
		Poller: store.NewPoller(s, o.PollInterval),
		table:  t,
		announce: sync.OnceFunc(func() {
			if !o.WithoutProof {
				logNoProof(t.log, "the node polls")
			}
		}),
	}
}

// Watch implements store.Store.
func (p *polling) Watch(ctx context.Context, tell func(store.Changes)) error {
	p.announce()
	return p.Poller.Watch(ctx, tell)
}

// TokenFloor implements store.TokenFloor.
func (p *polling) TokenFloor() uint64 { return p.table.floor.Load() }

// source implements store.Source. Reads and writes take turns on one connection.
type source struct {
	table   *table
	connect func(context.Context) (conn, error)
	shared  chan conn // holds the connection while it is free; nil if it has yet to be opened
}

// Read implements store.Source.
func (s *source) Read(ctx context.Context, digest string) (store.Snapshot, error) {
	var read snapshot
	err := s.use(ctx, func(c conn) (err error) {
		read, err = s.table.read(ctx, c, digest)
		return err
	})
	return read.Snapshot, explain(err)
}

// Write implements store.Source.
func (s *source) Write(ctx context.Context, server string, records ...store.Record) error {
	return explain(s.use(ctx, func(c conn) error { return s.table.write(ctx, c, server, records) }))
}

// use calls f with the shared connection, or with one of its own if that stays busy.
func (s *source) use(ctx context.Context, f func(conn) error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}

	var c conn
	isShared := false
	select {
	case c = <-s.shared:
		isShared = true
		defer func() { s.shared <- c }()
	case <-time.After(busyTimeout(s.table.ttl)):
	case <-ctx.Done():
		return context.Cause(ctx)
	}

	if c == nil {
		opened, err := s.connect(ctx)
		if err != nil {
			return err
		}
		c = opened
	}
	err := f(c)
	if err != nil || !isShared { // after an error, it may lead to a former primary
		c.close()
		c = nil
	}
	return err
}

// Close implements store.Source.
func (s *source) Close() error {
	c := <-s.shared
	if c != nil {
		c.close()
	}
	s.shared <- nil
	return nil
}
