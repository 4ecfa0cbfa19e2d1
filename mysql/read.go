package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"highlander/internal/stores/sqlstore"
	"highlander/store"
)

// A digest is noTable, or the revision of the marker and a checksum of the records outside
// store.SessionPrefix, with a space between them. The marker shows every write of a node at once.
// The checksum shows manual changes too, but takes a scan of the table.
const noTable = "no table"

// scanPause returns the time between two scans of a table, so that their cost per second does not
// grow with it. At the default interval, every poll scans a table of fewer than a thousand rows.
// A holder must still repair a manual change well within the TTL for which the others wait.
func scanPause(rows int, ttl time.Duration) time.Duration {
	return min(time.Duration(rows)*250*time.Microsecond, ttl/4)
}

// errUnfitSettings says that a query ran with settings under which its result cannot be trusted.
var errUnfitSettings = errors.New("the session does not keep autocommit and its isolation level: connect to the server directly")

// Read implements store.Source.
func (s *source) Read(ctx context.Context, digest string) (snapshot store.Snapshot, err error) {
	err = s.withConn(ctx, func(conn *sql.Conn) error {
		if digest == "" {
			d, err := detectDialect(ctx, conn)
			if err != nil {
				return err
			}
			s.dialect.Store(d)
			s.pool.pinned.Store(d.isGroup)
		}
		d := s.dialect.Load()

		// With the usual settings, an idle poll is this one query.
		if digest != "" && !s.adjustReads.Load() {
			if snapshot, err = s.read(ctx, conn, d, digest); !errors.Is(err, errUnfitSettings) {
				return err
			}
		}

		row, err := queryRow(ctx, conn, d.settingsColumns())
		if err != nil {
			return explainVersion(d.version, err)
		}
		read := func() (err error) {
			snapshot, err = s.read(ctx, conn, d, digest)
			return err
		}
		if current := parseSettings(row); !current.allowsPlainRead() {
			s.adjustReads.Store(true)
			return d.withWantedSettings(ctx, conn, current, read)
		}
		return read()
	})
	return snapshot, err
}

// read is Read on a connection.
func (s *source) read(ctx context.Context, conn *sql.Conn, d *dialect, digest string) (store.Snapshot, error) {
	snapshot, err := s.readIfExists(ctx, conn, d, digest)
	if err != nil {
		return store.Snapshot{}, err
	}

	// Holders may be waiting for the table to be filled. Naming the server only then restarts the
	// watch, whose pause gives them time to write their records back.
	isNew, err := s.isNew(ctx, conn, len(snapshot.Records) > 0)
	if isNew {
		snapshot.Server = ""
	}
	return snapshot, err
}

// readIfExists reports no records for a missing table: only Write creates it.
func (s *source) readIfExists(ctx context.Context, conn *sql.Conn, d *dialect, digest string) (store.Snapshot, error) {
	var snapshot store.Snapshot
	err := retryRead(ctx, func() (err error) {
		snapshot, err = s.readTable(ctx, conn, d, digest)
		return err
	})
	if !isMissingTable(err) {
		return snapshot, err
	}

	row, err := queryRow(ctx, conn, d.identityColumns())
	if err != nil {
		return store.Snapshot{}, err
	}
	server, err := parseIdentity(row)
	return store.Snapshot{Server: server.String(), Digest: noTable}, err
}

func (s *source) readTable(ctx context.Context, conn *sql.Conn, d *dialect, digest string) (store.Snapshot, error) {
	if digest == "" || digest == noTable {
		if err := s.checkTable(ctx, conn); err != nil {
			return store.Snapshot{}, err
		}
		return s.query(ctx, conn, d, allRecords, digest)
	}

	// Without a marker, only a scan shows what nodes write.
	scope := sessionsOnly
	if hasMarker := !strings.HasPrefix(digest, " "); !hasMarker || !time.Now().Before(*s.nextScan.Load()) {
		scope = sessionsAndChecksum
	}
	snapshot, err := s.query(ctx, conn, d, scope, digest)
	if err != nil || snapshot.Digest == digest {
		return snapshot, err
	}

	if snapshot, err := s.query(ctx, conn, d, recentRecords, digest); !errors.Is(err, errIncomplete) {
		return snapshot, err
	}
	return s.query(ctx, conn, d, allRecords, digest)
}

// scope says how much a query reads.
type scope int

const (
	sessionsOnly        scope = iota // and the marker; the checksum is taken to be unchanged
	sessionsAndChecksum              // and the marker
	recentRecords                    // and the sessions; the cache has the other records
	allRecords
)

// errIncomplete says that the cache and the recent records do not add up to the table.
var errIncomplete = errors.New("not all changes were read")

// query reads a snapshot with a single statement, which InnoDB answers from one read view.
func (s *source) query(ctx context.Context, conn *sql.Conn, d *dialect, scope scope, digest string) (store.Snapshot, error) {
	cached, from := s.cache.Load(), cursor{}
	if scope == recentRecords {
		if !cached.IsAt(digest) {
			return store.Snapshot{}, errIncomplete
		}
		from = parseCursor(cached.Cursor)
	}

	startedAt := time.Now()
	rows, err := queryRows(ctx, conn, s.selectStatement(d, scope, from))
	if err != nil {
		return store.Snapshot{}, err
	}

	// The header is the one row with the state of the server. UNION promises no order.
	at := slices.IndexFunc(rows, func(row []string) bool { return row[3] != "" })
	if at < 0 {
		return store.Snapshot{}, sql.ErrNoRows
	}
	header := rows[at]
	server, session, err := parseState(header[3:])
	if err != nil {
		return store.Snapshot{}, err
	}
	if !session.allowsPlainRead() {
		return store.Snapshot{}, errUnfitSettings
	}

	_, checksum, _ := strings.Cut(digest, " ")
	if scope != sessionsOnly {
		count, _ := strconv.Atoi(header[1]) // it is count(*)
		checksum = header[1] + "/" + header[2] + "/" + server.String()
		s.nextScan.Store(new(startedAt.Add(scanPause(count, s.ttl))))
	}

	snapshot := store.Snapshot{Server: server.String()}
	sessions, others, marker := parseRecords(slices.Delete(rows, at, at+1), snapshot.Server)
	snapshot.Records = sessions
	snapshot.Digest = marker + " " + checksum

	var table *sqlstore.Table
	next := from.next(header[0], snapshot.Server, others).String()
	switch scope {
	case allRecords:
		table = sqlstore.NewTable(snapshot.Digest, next, others)
	case recentRecords:
		table = cached.With(snapshot.Digest, next, others)
		isSameServer := strings.HasSuffix(cached.Digest, "/"+snapshot.Server) // which is part of the revisions
		if !isSameServer || strconv.FormatInt(table.Sum(), 10) != header[2] {
			return store.Snapshot{}, errIncomplete
		}
	default:
		return snapshot, nil
	}

	s.cache.Store(table)
	isMarker := func(r store.Record) bool { return r.Key == markerKey }
	snapshot.Records = append(slices.DeleteFunc(table.Records(), isMarker), sessions...)
	return snapshot, nil
}

// parseRecords parses the rows of selectStatement without the header. The marker is among the others.
func parseRecords(rows [][]string, server string) (sessions []store.Record, others []sqlstore.Row, markerRevision string) {
	for _, row := range rows {
		// A value that was emptied by hand must not look like a deleted record: the row is there.
		r := store.Record{Key: row[0], Revision: server + "-" + row[1], Value: cmp.Or(row[2], " ")}
		if strings.HasPrefix(r.Key, store.SessionPrefix) {
			sessions = append(sessions, r)
			continue
		}

		if r.Key == markerKey {
			markerRevision = row[1]
		}
		checksum, _ := strconv.ParseInt(row[4], 10, 64) // it is a number
		others = append(others, sqlstore.Row{Record: r, Checksum: checksum})
	}
	return sessions, others, markerRevision
}

// selectStatement returns a query whose rows have a key, a revision, a value, null and a checksum.
// The header has the cursorTime, the number and checksum of the records, the identity and the settings.
func (s *source) selectStatement(d *dialect, scope scope, from cursor) string {
	totals := "select 0 as n, 0 as total"
	if scope != sessionsOnly {
		totals = fmt.Sprintf("select count(*) as n, sum(%s) as total from %v where not %s", rowChecksum, s.table, isSession)
	}

	records := s.table.String()
	if scope != allRecords {
		records += fmt.Sprintf(" where record_key = %s or %s", literal(markerKey), isSession)
	}
	if scope == recentRecords {
		records += " or " + from.condition()
	}

	return fmt.Sprintf("select %s %s as k, cast(n as binary) as r, cast(total as binary) as v, %s, %s from (%s) totals"+
		" union all select record_key, %s, value, null, cast(%s as binary), null, null, null, null, null from %s%s",
		d.readHint, cursorTime, d.identityColumns(), d.settingsColumns(), totals, rowRevision, rowChecksum, records, noLimit)
}
