package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"highlander/store"
)

// DefaultTable is the name of the table that stores the leases, unless another name is given.
const DefaultTable = "highlander_records"

// The columns are binary, so that no character set converts a value and no collation makes two
// keys equal. write_id is random for each statement that writes. The server sets written_at, also
// for a manual edit.
//
// Group Replication does not detect a conflict between two CREATE TABLE. Without IF NOT EXISTS, each
// member would fail to apply the statement of the other, and leave the group.
const createTable = `create table if not exists %s (
	record_key varbinary(200) not null primary key,
	value varbinary(4000) not null,
	write_id bigint not null default 0,
	written_at datetime(6) not null default current_timestamp(6) on update current_timestamp(6)
) engine = InnoDB comment = 'Highlander leases'`

// wantedColumns is what createTable creates, as checkTable describes it.
var wantedColumns = []string{"record_key varbinary(200) primary key", "value varbinary(4000)", "write_id bigint", "written_at datetime(6)"}

// rowRevision is the SQL for the revision of a row. It changes even if a manual edit sets only
// the value, or sets the other columns to what they were.
const rowRevision = `cast(concat(write_id, '-', written_at + 0, '-', crc32(value)) as binary)`

// rowChecksum is the SQL for a number that changes with the row. It is cheaper than rowRevision.
const rowChecksum = `crc32(concat(record_key, value)) ^ (write_id & 4294967295) ^ microsecond(written_at) ^ to_seconds(written_at)`

// markerKey is the key of a row that is not a record. Every statement that changes anything but
// an existing session also changes the marker, so an idle poll need not look at the other rows.
// The marker sorts before all records, so these statements lock it first and take turns.
const markerKey = ".marker"

// isSession is the SQL condition for the keys under store.SessionPrefix, as a range of the
// primary key.
var isSession = fmt.Sprintf("(record_key >= %s and record_key < %s)", literal(store.SessionPrefix), literal(store.SessionPrefix+"\xff"))

// literal returns s as an SQL literal that means the same under every character set and sql_mode.
// Placeholders would cost a prepared statement and another round trip. Plain text is preferred to
// hex, because MariaDB copies each statement into the binary log.
func literal(s string) string {
	needsEscape := func(r rune) bool { return r < ' ' || r > '~' || r == '\'' || r == '\\' }
	if s == "" || strings.ContainsFunc(s, needsEscape) {
		return "x'" + hex.EncodeToString([]byte(s)) + "'"
	}
	return "_binary'" + s + "'"
}

// tableName is a name that tableNamed has checked.
type tableName string

var validTableName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)

func tableNamed(name string) (tableName, error) {
	name = cmp.Or(name, DefaultTable)
	if !validTableName.MatchString(name) {
		return "", fmt.Errorf("table %q: 1 to 64 ASCII letters, digits, _ and - are allowed", name)
	}
	return tableName(name), nil
}

// String returns the quoted name.
func (t tableName) String() string { return "`" + strings.ReplaceAll(string(t), "`", "``") + "`" }

// Schema returns the SQL that creates the lease table with the given name, or [DefaultTable] if
// table is empty. The first Acquire runs this SQL, unless [store.WithoutCreate] or create=false in
// the URL forbids that. An administrator can run it instead, and grant the privileges that
// docs/clusters/mysql.md lists.
func Schema(table string) string {
	return fmt.Sprintf(createTable+";\n", tableName(cmp.Or(table, DefaultTable)))
}

// create creates the table, unless another node was faster.
func (s *source) create(ctx context.Context, conn *sql.Conn) error {
	const remedy = `run the SQL that "highlander schema" prints`
	if s.withoutCreate {
		return fmt.Errorf("table %v does not exist, and creating it is turned off: %s", s.table, remedy)
	}

	_, err := conn.ExecContext(ctx, fmt.Sprintf(createTable, s.table))
	if errorNumber(err) == errTableAccessDenied {
		return fmt.Errorf("table %v does not exist, and this user may not create it: grant CREATE, or %s", s.table, remedy)
	}
	if err != nil {
		return fmt.Errorf("create table %v: %w", s.table, err)
	}

	row, err := queryRow(ctx, conn, "@@warning_count") // a table that exists causes a warning
	if err == nil && row[0] == "0" {
		s.log.Info("created the lease table", "table", string(s.table))
	}
	return err
}

// displayWidth is the part of a type such as bigint(20) that only some servers show.
var displayWidth = regexp.MustCompile(`^bigint\(\d+\)`)

// checkTable returns an error if the table differs from what Schema describes. If it is missing or
// hidden from this user, it returns nil: the next query tells which.
func (s *source) checkTable(ctx context.Context, conn *sql.Conn) error {
	// A plain literal lets the server open this table alone. The name needs no escaping.
	where := " where table_schema = database() and table_name = '" + string(s.table) + "'" + noLimit
	rows, err := queryRows(ctx, conn, "select column_name, column_type, column_key from information_schema.columns"+where)
	if err != nil || len(rows) == 0 {
		return err
	}

	var columns []string
	for _, row := range rows {
		column := row[0] + " " + displayWidth.ReplaceAllString(row[1], "bigint")
		if row[2] == "PRI" {
			column += " primary key"
		}
		columns = append(columns, column)
	}
	for _, wanted := range wantedColumns {
		if !slices.Contains(columns, wanted) {
			return fmt.Errorf("table %v is not a Highlander table: it has no column %q; choose another name with table=", s.table, wanted)
		}
	}

	rows, err = queryRows(ctx, conn, "select engine from information_schema.tables"+where)
	if err == nil && len(rows) > 0 && rows[0][0] != "InnoDB" {
		err = fmt.Errorf("table %v uses the engine %q, which may lose writes: run ALTER TABLE %[1]v ENGINE = InnoDB", s.table, rows[0][0])
	}
	return err
}
