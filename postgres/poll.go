package postgres

import (
	"context"
	"sync"

	"highlander/internal/stores/sqlstore"
	"highlander/store"
)

// polling is the store of a node that reads the table at intervals. It implements store.Store and
// store.TokenFloor.
type polling struct {
	*store.Poller
	source   *source
	announce func() // logs, once, that deaths cannot be proved
}

func newPolling(t *table, connect func(context.Context) (conn, error), o store.Options) *polling {
	s := &source{table: t, main: newSlot(connect, t.ttl), spare: newSpareSlot(connect, t.ttl)}
	return &polling{
		Poller: store.NewPoller(s, o.PollInterval),
		source: s,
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
	return p.Poller.Watch(ctx, func(changes store.Changes) {
		if changes.All && p.source.table.restore.report() {
			changes.Forgot = true
		}
		tell(changes)
	})
}

// TokenFloor implements store.TokenFloor.
func (p *polling) TokenFloor() uint64 { return p.source.table.floor.Load() }

// source implements store.Source. Reads and writes take turns on one connection.
type source struct {
	table       *table
	main, spare *slot
	cache       sqlstore.Cache
}

// Read implements store.Source.
func (s *source) Read(ctx context.Context, digest string) (store.Snapshot, error) {
	var read store.Snapshot
	err := s.use(ctx, func(c conn) (err error) {
		read, err = s.read(ctx, c, digest)
		return err
	})
	return read, explain(err)
}

// Write implements store.Source.
func (s *source) Write(ctx context.Context, server string, records ...store.Record) error {
	return explain(s.use(ctx, func(c conn) error { return s.table.write(ctx, c, server, records) }))
}

// use calls f with the main connection, or with the spare one if that stays busy.
func (s *source) use(ctx context.Context, f func(conn) error) error {
	var spare <-chan conn
	busy := sqlstore.Busy(ctx, s.table.ttl)
	for {
		select {
		case c := <-s.main.free:
			return s.main.use(ctx, c, f)
		case <-busy:
			spare = s.spare.free
		case c := <-spare:
			return s.spare.use(ctx, c, f)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Close implements store.Source.
func (s *source) Close() error {
	s.main.close()
	s.spare.close()
	return nil
}
