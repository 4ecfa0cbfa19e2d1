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
			return err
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

// read is Read on a connection. A missing table has no records: only Write creates it.
func (s *source) read(ctx context.Context, conn *sql.Conn, d *dialect, digest string) (store.Snapshot, error) {
	var snapshot store.Snapshot
	err := retryWhileLocked(ctx, func() (err error) {
		snapshot, err = s.readTable(ctx, conn, d, digest)
		return err
	})
	if errorNumber(err) != errNoSuchTable {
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
	return s.query(ctx, conn, d, allRecords, digest)
}

// scope says how much a query reads.
type scope int

const (
	sessionsOnly        scope = iota // and the marker; the checksum is taken to be unchanged
	sessionsAndChecksum              // and the marker
	allRecords
)

// query reads a snapshot with a single statement, which InnoDB answers from one read view.
func (s *source) query(ctx context.Context, conn *sql.Conn, d *dialect, scope scope, digest string) (store.Snapshot, error) {
	startedAt := time.Now()
	rows, err := queryRows(ctx, conn, s.selectStatement(d, scope))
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
		checksum = header[1] + "/" + header[2]
		s.nextScan.Store(new(startedAt.Add(scanPause(count, s.ttl))))
	}

	snapshot, marker := store.Snapshot{Server: server.String()}, ""
	for _, row := range slices.Delete(rows, at, at+1) {
		key, revision, value := row[0], row[1], row[2]
		if key == markerKey {
			marker = revision
			continue
		}
		// A value that was emptied by hand must not look like a deleted record: the row is there.
		snapshot.Records = append(snapshot.Records, store.Record{Key: key, Revision: snapshot.Server + "-" + revision, Value: cmp.Or(value, " ")})
	}
	snapshot.Digest = marker + " " + checksum
	return snapshot, nil
}

// selectStatement returns a query whose rows have a key, a revision and a value, except for the
// header, which has the number and checksum of the records, the identity and the settings.
func (s *source) selectStatement(d *dialect, scope scope) string {
	totals := "select 0 as n, 0 as total"
	if scope != sessionsOnly {
		totals = fmt.Sprintf("select count(*) as n, sum(%s) as total from %v where not %s", rowChecksum, s.table, isSession)
	}
	records := s.table.String()
	if scope != allRecords {
		records += fmt.Sprintf(" where record_key = %s or %s", literal(markerKey), isSession)
	}
	return fmt.Sprintf("select %s null as k, cast(n as binary) as r, cast(total as binary) as v, %s, %s from (%s) totals"+
		" union all select record_key, %s, value, null, null, null, null, null, null, null from %s%s",
		d.readHint, d.identityColumns(), d.settingsColumns(), totals, rowRevision, records, noLimit)
}
