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

// maxCheckDelay limits how long a resting node puts off the check of an unknown sender. The holder's renewals
// wait as long, and must not look late.
const maxCheckDelay = time.Second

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

	// Creating or truncating a table writes its row in pg_class.
	readNotified = `select json_agg(` + asRow + `) as rows,
	exists (select from pg_class where oid = to_regclass($table) and $isLater) as reset
from $schema.records where key in ($keys)`
)

// change is what a notification says. Its record has no key if the table was truncated or created.
type change struct {
	store.Record
	sender   uint32 // the process ID of the backend
	needsRow bool   // the server does not list the sender as a writer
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

	// dueAt is zero unless the check of an unknown sender is put off. In a deploy, each new node would cost
	// every node a query at the same moment. So a resting node waits for a random time, unless the change is its
	// own, or may be an operator's request.
	dueAt time.Time
}

func (in *inbox) isUnproven(c change) bool {
	return c.sender != in.conn.raw.PgConn().PID() && time.Now().After(in.writers[c.sender])
}

// receive takes the notifications from the connection, and reports whether all changes may wait until dueAt.
func (in *inbox) receive(isResting bool) (mayWait bool) {
	mayWait = isResting
	for _, n := range in.conn.raw.received {
		r, transaction, ok := parseNotification(n.Payload)
		if !ok || in.seen.includes(transaction) {
			continue
		}
		c := change{Record: r, sender: n.PID}
		in.changes = append(in.changes, c)
		switch isUnproven := in.isUnproven(c); {
		case n.PID == in.conn.raw.PgConn().PID(), isUnproven && !strings.HasPrefix(r.Key, store.SessionPrefix):
			mayWait = false
		case isUnproven && in.dueAt.IsZero():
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
	for i, c := range changes {
		if changes[i].needsRow = in.isUnproven(c); changes[i].needsRow {
			keys = append(keys, c.Key)
		}
	}
	if len(keys) > 0 {
		isStored, err := in.readNotified(ctx, keys)
		if err != nil {
			return nil, err
		}
		changes = slices.DeleteFunc(changes, func(c change) bool { return c.needsRow && !isStored(c.Record) })
	}

	for _, c := range changes {
		changed = append(changed, c.Record)
	}
	return changed, nil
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

// readNotified reads the rows with some keys, and returns a function that reports whether they confirm the
// record of a notification.
func (in *inbox) readNotified(ctx context.Context, keys []string) (isStored func(store.Record) bool, err error) {
	quoted := make([]string, len(keys))
	for i, key := range keys {
		quoted[i] = quote(key)
	}
	var found struct {
		Rows  []store.Record
		Reset bool
	}
	sql := in.table.sql(readNotified, "$keys", strings.Join(quoted, ", "), "$isLater", in.seen.laterRowSQL())
	if err := queryRow(ctx, in.conn, sql, &found); err != nil {
		return nil, err
	}

	rows := map[string]store.Record{}
	for _, r := range found.Rows {
		rows[r.Key] = r
	}
	return func(r store.Record) bool {
		if r.Key == "" {
			return found.Reset
		}
		return r.Revision == rows[r.Key].Revision && r.Value == rows[r.Key].Value
	}, nil
}
