package postgres

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"
)

// Logical replication does not create tables, and a subscriber halts at the first change of a table that it
// lacks. Each query returns null if it rules such a subscriber out.
const (
	// findPublication selects a publication of all tables, or of all tables in the schema. It reads pg_depend,
	// because PostgreSQL 14 lacks pg_publication_namespace.
	findPublication = `select 'publication ' || min(pubname::text) from pg_publication p where puballtables or exists (
	select from pg_depend a join pg_depend b using (classid, objid) where classid = to_regclass('pg_publication_namespace')
		and (a.refclassid, a.refobjid) = (p.tableoid, p.oid) and (b.refclassid, b.refobjid) = ('pg_namespace'::regclass, to_regnamespace($name)))`

	// findSlot selects the slot of a subscriber. If the subscriber reads from a standby, that standby's
	// physical slot has a catalog_xmin.
	findSlot = `select 'slot ' || min(slot_name::text) from pg_replication_slots
where coalesce(database = current_database() and plugin = 'pgoutput', catalog_xmin is not null)`
)

// checkSubscribers returns a [tableError] if a new table may halt a logical subscriber. That includes a
// dropped table: a subscriber has either dropped it too, or has old rows that conflict with the new rows.
func (t *table) checkSubscribers(ctx context.Context, c conn) error {
	var reasons []string
	for _, query := range []string{findPublication, findSlot} {
		found, err := c.query(ctx, t.sql(query, "$name", quote(pgx.Identifier{t.schema}.Sanitize())))
		switch {
		case isRefusal(err):
			reasons = append(reasons, oneLine(err))
		case err != nil, len(found) == 0:
			return err
		default:
			reasons = append(reasons, string(found))
		}
	}
	return tableErrorf(`table %s does not exist, and creating it could halt logical replication (%s); `+
		`on each subscriber, drop any old copy of the table and run what "highlander schema" prints; then run that SQL here as the nodes' role`,
		t.qualified("records"), strings.Join(reasons, ", "))
}
