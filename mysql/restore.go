package mysql

import (
	"context"
	"database/sql"
	"sync"
	"time"
)

// A dump drops the table, creates it, and then inserts its rows. It fails if a node creates the
// table or inserts a row in between. So a node writes to a table that is missing or empty only when
// it has been so for some time, or as soon as anybody else has filled it. A restore can still
// fail if the dump has several INSERT statements for the table and no LOCK TABLES.

// restoreDelay returns that time for a node that has seen the table with rows.
func restoreDelay(ttl time.Duration) time.Duration { return min(5*ttl, time.Minute) }

// firstStartDelay returns that time for other nodes, which are most likely the first of a cluster.
// It covers the few statements of a dump that concern the table.
func firstStartDelay(ttl, poll time.Duration) time.Duration {
	return min(2*poll, ttl/8, 3*time.Second)
}

// contents says what a node has found in place of the table.
type contents int

const (
	unknown contents = iota
	missing
	empty
	filled
)

// history is what the reads and writes of a node have found.
type history struct {
	mu        sync.Mutex
	last      contents
	since     time.Time // of last
	wasFilled bool
}

// observe notes the contents, and returns for how long they have been the same.
func (h *history) observe(c contents) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if c != h.last {
		h.last, h.since = c, time.Now()
	}
	h.wasFilled = h.wasFilled || c == filled
	return time.Since(h.since)
}

func (h *history) state() (last contents, wasFilled bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last, h.wasFilled
}

// probe returns the contents of the table.
func (s *source) probe(ctx context.Context, conn *sql.Conn) (contents, error) {
	var rows [][]string
	err := retryRead(func() (err error) {
		rows, err = queryRows(ctx, conn, "select "+s.dialect.Load().readHint+" 1 from "+s.table.String()+" limit 1")
		return err
	})
	switch {
	case isMissingTable(err):
		return missing, nil
	case err != nil:
		return unknown, err
	case len(rows) == 0:
		return empty, nil
	}
	return filled, nil
}

// prepareInsert returns how long an insert has to wait. If it need not, the table exists.
func (s *source) prepareInsert(ctx context.Context, conn *sql.Conn) (time.Duration, error) {
	found, err := s.probe(ctx, conn)
	if err != nil {
		return 0, err
	}
	lasted := s.history.observe(found)

	delay := firstStartDelay(s.ttl, s.poll)
	if _, wasFilled := s.history.state(); wasFilled {
		delay = restoreDelay(s.ttl)
	}
	switch {
	case found == filled:
		return 0, nil
	case lasted < delay:
		return delay - lasted, nil
	case found == missing:
		return 0, s.create(ctx, conn)
	}
	return 0, nil
}

// isNew reports whether this node has never seen a row, given a read that has returned some or none.
func (s *source) isNew(ctx context.Context, conn *sql.Conn, hasRecords bool) (bool, error) {
	if hasRecords {
		s.history.observe(filled)
	}
	if _, wasFilled := s.history.state(); wasFilled {
		return false, nil
	}

	found, err := s.probe(ctx, conn)
	if err != nil {
		return false, err
	}
	s.history.observe(found)
	return found != filled, nil
}

func isMissingTable(err error) bool {
	return errorNumber(err) == errNoSuchTable || errorNumber(err) == errUnknownDatabase
}
