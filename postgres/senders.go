package postgres

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"highlander/internal/hooks"
	"highlander/store"
)

// Every role that can connect may send a notification, with any payload. So a node believes a notification only
// if its sender may write the table, or if the table has the same record.
//
// The second test alone would be simpler, but costs each node a query for each write. The first alone would lose
// the write of a sender that has disconnected since, such as "highlander move".

// writerMemory limits how long a process ID counts as a writer's after the server has listed it as such. A node
// remembers it beyond the end of that backend, as its last notifications may still be on their way. It must not
// do so for long, because the operating system reuses process IDs.
const writerMemory = time.Minute

// maxCheckDelay limits how long a resting node puts off a query about a notification. The holder's renewals
// wait as long, and must not look late.
const maxCheckDelay = time.Second

// checkpointPrefix begins the keys of checkpoints.
const checkpointPrefix = "checkpoint/"

const (
	// listWriters lists the process IDs of the backends whose login may update the table. A login may get
	// that right only through SET ROLE, but the current role is known only for this node's own login. So the
	// query checks current_user for backends with that login, and the login itself for all others.
	//
	// With hundreds of backends, the query is three times as fast as reading pg_stat_activity. It avoids
	// session_user, which fails once the login has been dropped.
	listWriters = `select array_agg(pg_stat_get_backend_pid(id)) as pids from pg_stat_get_backend_idset() id
where has_any_column_privilege(case pg_stat_get_backend_userid(id)
	when (select usesysid from pg_stat_get_activity(pg_backend_pid())) then (select to_regrole(quote_ident(current_user)))
	else pg_stat_get_backend_userid(id) end, (select to_regclass($table)), 'update')`

	readNotified = `select json_agg(json_build_object('key', key, 'revision', concat(xmin, '.', ` + startIdentity + `), 'value', value)) as rows,
	$isReset as reset from $schema.records where key in ($keys)`

	// Creating or truncating a table writes its row in pg_class.
	isReset = `exists (select from pg_class where oid = to_regclass($table) and $isLater)`
)

// change is a notification that a node has yet to believe.
type change struct {
	notification
	sender   uint32 // the process ID of the backend
	needsRow bool   // the server does not list the sender as a writer, or the node does not know the value
}

// inbox has the changes that a watch has received since it read the table, until it believes or drops them.
type inbox struct {
	table *table
	conn  *listener
	seen  transactions // whose writes the read has seen

	changes []change
	writers map[uint32]time.Time // until when each process ID counts as a writer's

	// hidesWriters is set once the server has refused listWriters. Changes from unknown senders are then
	// always checked against the table's rows.
	hidesWriters bool

	// known has the last record of each session, and the rows that were read before their notifications came.
	// Without those rows, a node would never report a record that changes faster than the node can read it.
	known map[string]store.Record

	// dueAt is zero unless a query is put off. Each new node of a deploy, and each save of a checkpoint, would
	// cost every node a query at the same moment. So a resting node waits for a random time, unless the change is
	// its own, or is about an id and so may be an operator's request.
	dueAt time.Time
}

func newInbox(t *table, conn *listener, seen transactions, all []store.Record) *inbox {
	in := &inbox{table: t, conn: conn, seen: seen, writers: map[uint32]time.Time{}, known: map[string]store.Record{}}
	for _, r := range all {
		if isSessionKey(r.Key) {
			in.known[r.Key] = r
		}
	}
	return in
}

func isSessionKey(key string) bool { return strings.HasPrefix(key, store.SessionPrefix) }

func (in *inbox) isOwn(c change) bool { return c.sender == in.conn.raw.PgConn().PID() }

func (in *inbox) isUnproven(c change) bool {
	return !in.isOwn(c) && time.Now().After(in.writers[c.sender])
}

// receive takes the notifications from the connection, and reports whether all changes may wait until dueAt.
func (in *inbox) receive(isResting bool) (mayWait bool) {
	mayWait = isResting
	for _, received := range in.conn.raw.received {
		n, ok := parseNotification(received.Payload)
		if !ok || in.seen.includes(n.transaction) {
			continue
		}
		c := change{notification: n, sender: received.PID}
		in.changes = append(in.changes, c)

		needsQuery := in.isUnproven(c) || c.isWithheld && c.lastRevision == ""
		isUrgent := !isSessionKey(c.Key) && !strings.HasPrefix(c.Key, checkpointPrefix)
		switch {
		case in.isOwn(c), needsQuery && isUrgent:
			mayWait = false
		case needsQuery && in.dueAt.IsZero():
			limit := min(in.table.ttl/12, maxCheckDelay)
			in.dueAt = time.Now().Add(limit/2 + rand.N(limit/2))
		}
	}
	in.conn.raw.received = nil
	return mayWait && time.Now().Before(in.dueAt)
}

// take returns the records that writers have changed, in their order. It leaves out a change that may be
// genuine only if the record has been written again, and so has a further notification.
func (in *inbox) take(ctx context.Context) (changed []store.Record, err error) {
	if in.receive(hooks.IsResting(ctx)) {
		return nil, nil
	}
	changes := in.changes
	in.changes, in.dueAt = nil, time.Time{}

	if !in.hidesWriters && slices.ContainsFunc(changes, in.isUnproven) {
		err := in.listWriters(ctx)
		if in.hidesWriters = isRefusal(err); err != nil && !in.hidesWriters {
			return nil, err
		}
	}
	var keys []string
	for i := range changes {
		c := &changes[i]
		if c.needsRow = in.isUnproven(*c) || !in.complete(c); c.needsRow {
			keys = append(keys, c.Key)
		}
	}
	rows, err := in.readRows(ctx, keys)
	if err != nil {
		return nil, err
	}
	maps.Copy(in.known, rows.byKey)

	for _, c := range changes {
		if c.needsRow && !rows.confirm(&c) {
			continue
		}
		changed = append(changed, c.Record)
		if !in.isUnproven(c) {
			in.table.trigger.note(c.isOldForm)
		}
		if c.Revision == "" || !isSessionKey(c.Key) && in.known[c.Key].Revision == c.Revision {
			delete(in.known, c.Key)
		}
	}
	return changed, nil
}

// complete fills in the withheld value of a writer's change. It reports false if only the table has that value.
func (in *inbox) complete(c *change) bool {
	switch known, isKnown := in.known[c.Key]; {
	case !c.isWithheld:
	case in.isOwn(*c) && c.tag == in.conn.tag && in.conn.written[c.Key] != "":
		c.Value = in.conn.written[c.Key]
	case isKnown && known.Revision == c.Revision:
		c.Value = known.Value
	case isKnown && known.Revision == c.lastRevision:
		c.Value = c.withHintOf(known.Value)
	default:
		return false
	}
	if isSessionKey(c.Key) {
		in.known[c.Key] = c.Record
	}
	return true
}

func (in *inbox) listWriters(ctx context.Context) error {
	var listed struct{ PIDs []uint32 }
	if err := queryRow(ctx, in.conn, in.table.sql(listWriters), &listed); err != nil {
		return err
	}
	now := time.Now()
	maps.DeleteFunc(in.writers, func(_ uint32, until time.Time) bool { return now.After(until) })
	until := now.Add(writerMemory - rand.N(writerMemory/4)) // so that the nodes of a crowd do not ask together
	for _, pid := range listed.PIDs {
		in.writers[pid] = until
	}
	return nil
}

// notifiedRows is what the table has for the keys of some notifications.
type notifiedRows struct {
	byKey   map[string]store.Record
	isReset bool // the table was truncated or created since the watch has read it
}

// confirm reports whether the table agrees with a change, and fills in the value if that is withheld.
func (r notifiedRows) confirm(c *change) bool {
	if c.Key == "" {
		return r.isReset
	}
	row := r.byKey[c.Key]
	if c.isWithheld {
		c.Value = row.Value
	}
	return c.Revision == row.Revision && c.Value == row.Value
}

// readRows reads the rows with some keys. The empty key asks whether the table was reset.
func (in *inbox) readRows(ctx context.Context, keys []string) (notifiedRows, error) {
	if len(keys) == 0 {
		return notifiedRows{}, nil
	}
	slices.Sort(keys)
	var quoted []string
	for _, key := range slices.Compact(keys) {
		quoted = append(quoted, quote(key))
	}
	reset := "false"
	if keys[0] == "" {
		reset = in.table.sql(isReset, "$isLater", in.seen.laterRowSQL())
	}

	var found struct {
		Rows  []store.Record
		Reset bool
	}
	if err := queryRow(ctx, in.conn, in.table.sql(readNotified, "$keys", strings.Join(quoted, ", "), "$isReset", reset), &found); err != nil {
		return notifiedRows{}, err
	}
	rows := notifiedRows{byKey: map[string]store.Record{}, isReset: found.Reset}
	for _, r := range found.Rows {
		rows.byKey[r.Key] = r
	}
	return rows, nil
}
