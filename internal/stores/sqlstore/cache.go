// Package sqlstore has what packages postgres and mysql share: a cache of their table for polling,
// and a way to get a connection from the application's busy pool.
package sqlstore

import (
	"slices"
	"strconv"
	"strings"
	"sync"

	"highlander/store"
)

// Cache lets a [store.Source] read only the rows that have changed, and still return all records.
//
// The source guesses which rows have changed, by their time or transaction. The guess may miss a
// row, and cannot show a deleted one. So the same statement also sums a checksum over the rows. If
// the cache adds up to that sum, it equals the table; otherwise the source reads more. The sessions
// and the other rows have separate sums, so a miss in one part does not transfer the other part.
//
// Since each result is checked in this way, two watches may share a Cache. The zero value is empty.
type Cache struct {
	mu               sync.Mutex
	epoch, cursor    string // of the last result, and of the last complete result
	sessions, others part
}

// Row is a record with its checksum, which the server computes.
type Row struct {
	store.Record
	Checksum int64
}

// Extent says how much of one part of the table a query reads.
type Extent int

const (
	// NoRows is for the rows other than sessions, while their digest is unchanged.
	NoRows Extent = iota

	// ChangedRows are the rows that have probably been written since the cursor.
	ChangedRows

	// ChangedRowsAndList adds [Result.List], which shows the deletions at 7 bytes for each row.
	ChangedRowsAndList

	AllRows
)

// ListMask selects the bits of a checksum that [Result.List] contains.
const ListMask = 1<<24 - 1

// Query says what one statement reads.
type Query struct {
	Sessions, Others Extent
	Cursor           string // a Result.Cursor, or ""
}

// Total is the number of rows in a part of the table, and the sum of their checksums.
type Total struct {
	Count int
	Sum   int64
}

// Result is what one statement has read, from one snapshot of the table.
type Result struct {
	Server, Digest string // as in store.Snapshot
	Epoch          string // changes when all revisions change, though the checksums may not
	Cursor         string // from which a query finds the rows that were written later

	Rows             []Row
	Sessions, Others Total

	// List has the masked checksums of all rows in the parts with ChangedRowsAndList, in
	// hexadecimal and separated by commas.
	List string
}

// Read implements [store.Source.Read] with a function that runs one statement. It begins with the
// given extents, and widens them until the cache equals the table.
func (c *Cache) Read(digest string, sessions, others Extent, run func(Query) (Result, error)) (store.Snapshot, error) {
	c.mu.Lock()
	query := Query{Sessions: sessions, Others: others, Cursor: c.cursor}
	c.mu.Unlock()

	for {
		result, err := run(query)
		if err != nil {
			return store.Snapshot{}, err
		}
		snapshot, next := c.apply(digest, query, result)
		if next == query {
			return snapshot, nil
		}
		query = next
	}
}

// apply takes in the result of a query. It returns the snapshot and the same query if the result
// is complete, and otherwise a wider query.
func (c *Cache) apply(digest string, query Query, result Result) (store.Snapshot, Query) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.epoch != result.Epoch {
		c.epoch, c.sessions, c.others = result.Epoch, part{}, part{}
	}
	c.sessions.prune(query.Sessions, result.List)
	c.others.prune(query.Others, result.List)
	for _, row := range result.Rows {
		if strings.HasPrefix(row.Key, store.SessionPrefix) {
			c.sessions.put(row)
		} else {
			c.others.put(row)
		}
	}

	next := query
	next.Sessions = c.sessions.neededExtent(query.Sessions, result.Sessions)
	needsOthers := result.Digest != digest
	switch {
	case query.Others != NoRows:
		next.Others = c.others.neededExtent(query.Others, result.Others)
	case needsOthers:
		next.Others = ChangedRows
	}
	if next != query {
		return store.Snapshot{}, next
	}

	c.cursor = result.Cursor
	records := c.sessions.appendRecords(nil)
	if needsOthers {
		records = c.others.appendRecords(records)
	}
	return store.Snapshot{Server: result.Server, Digest: result.Digest, Records: records}, query
}

// part holds either the sessions or the other rows.
type part struct {
	rows map[string]Row
	sum  int64 // of the checksums of rows
}

func (p *part) put(row Row) {
	if p.rows == nil {
		p.rows = map[string]Row{}
	}
	p.sum += row.Checksum - p.rows[row.Key].Checksum
	p.rows[row.Key] = row
}

// prune removes the rows that a result replaces or does not list.
func (p *part) prune(read Extent, list string) {
	switch read {
	case NoRows, ChangedRows:
	case AllRows:
		*p = part{}
	case ChangedRowsAndList:
		listed := make(map[int64]bool, len(p.rows))
		for field := range strings.SplitSeq(list, ",") {
			if checksum, err := strconv.ParseInt(field, 16, 64); err == nil {
				listed[checksum] = true
			}
		}
		for key, row := range p.rows {
			if !listed[row.Checksum&ListMask] {
				p.sum -= row.Checksum
				delete(p.rows, key)
			}
		}
	}
}

// neededExtent returns the extent that was read if the part now equals the table's, and otherwise
// a wider extent.
func (p *part) neededExtent(read Extent, table Total) Extent {
	switch {
	case table == Total{Count: len(p.rows), Sum: p.sum}:
		return read
	case read == ChangedRows && len(p.rows) > table.Count: // rows were deleted
		return ChangedRowsAndList
	}
	return AllRows
}

func (p *part) appendRecords(records []store.Record) []store.Record {
	records = slices.Grow(records, len(p.rows))
	for _, row := range p.rows {
		records = append(records, row.Record)
	}
	return records
}

// Rows returns the SQL condition for the rows that the query reads, given the conditions for a
// session and for a changed row.
func (q Query) Rows(isSession, isChanged string) string {
	conditions := [...]string{NoRows: "false", ChangedRows: isChanged, ChangedRowsAndList: isChanged, AllRows: "true"}
	return byPart(isSession, conditions[q.Sessions], conditions[q.Others])
}

// Listed returns the SQL condition for the rows in [Result.List], and whether there is a list.
func (q Query) Listed(isSession string) (condition string, ok bool) {
	sessions, others := q.Sessions == ChangedRowsAndList, q.Others == ChangedRowsAndList
	return byPart(isSession, strconv.FormatBool(sessions), strconv.FormatBool(others)), sessions || others
}

// byPart joins the SQL conditions for the two parts. A server can still use the primary key if
// one of them is "false".
func byPart(isSession, sessions, others string) string {
	if sessions == others {
		return sessions
	}
	return "(" + isSession + " and " + sessions + " or not " + isSession + " and " + others + ")"
}
