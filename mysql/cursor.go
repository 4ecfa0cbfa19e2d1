package mysql

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"highlander/internal/stores/sqlstore"
)

// cursorTime is the SQL for the time of the next cursor, in the form that a revision has. A row has
// the time at which its statement began, so the cursor allows a second for the commit.
const cursorTime = "cast((now(6) - interval 1 second) + 0 as binary)"

// These keep a query short: it lists the low bits of the write_id of a limited number of writes.
// If two writes have the same bits, the checksum shows the row that was missed.
const (
	maxSkippedWrites = 300
	writeIDMask      = 1<<24 - 1
)

// cursor selects the rows that have probably changed since a read: those written from a time on,
// except by the statements that have been read already. Without that exception, each read in a burst
// of saves would transfer all saves of the last second again.
type cursor struct {
	since string
	read  []string // "write_id-written_at" of each such statement
}

func parseCursor(text string) cursor {
	since, read, _ := strings.Cut(text, " ")
	return cursor{since: since, read: strings.Fields(read)}
}

func (c cursor) String() string { return c.since + " " + strings.Join(c.read, " ") }

// next returns the cursor after a read of rows from a server.
func (c cursor) next(since, server string, rows []sqlstore.Row) cursor {
	read := slices.Clone(c.read)
	for _, row := range rows {
		revision := strings.TrimPrefix(row.Revision, server+"-")
		read = append(read, revision[:max(0, strings.LastIndex(revision, "-"))])
	}
	read = slices.DeleteFunc(read, func(write string) bool {
		_, writtenAt, _ := strings.Cut(write, "-")
		return writtenAt < since
	})
	slices.Sort(read)
	read = slices.Compact(read)
	return cursor{since: since, read: read[:min(len(read), maxSkippedWrites)]}
}

// condition returns the SQL condition for the rows.
func (c cursor) condition() string {
	ids := []string{"-1"} // a list must not be empty
	for _, write := range c.read {
		id, _, _ := strings.Cut(write, "-")
		if n, err := strconv.ParseUint(id, 10, 64); err == nil { // a manual edit may have set any other
			ids = append(ids, strconv.FormatUint(n&writeIDMask, 10))
		}
	}
	return fmt.Sprintf("(written_at >= cast(%s as datetime(6)) and (write_id & %d) not in (%s))",
		literal(c.since), writeIDMask, strings.Join(ids, ","))
}
