package postgres

import "context"

// Format 0 kept its tokens in the table "leases" of the same schema. They were the server's time
// in microseconds, or one more than the previous token, so they are far above today's.
const (
	findOldTable = `select count(*) = 5 as "exists", coalesce(bool_and(has_column_privilege(attrelid, attnum, 'select')) filter (where attname = 'token'), false) as readable
from pg_attribute where attrelid = to_regclass($leases) and attname in ('id', 'token', 'session', 'ttl_ms', 'released')`

	// The clock stands in for the tokens if the user may not read them. It also keeps tokens growing
	// if the records are lost, which the clocks of the nodes cannot do at this magnitude.
	selectFloor = `select greatest($highest, (extract(epoch from clock_timestamp()) * 1000000)::bigint) as floor`
)

// readFloor notes a token that no lease of format 0 has exceeded, if that format was used here.
func (t *table) readFloor(ctx context.Context, c conn) error {
	var old struct{ Exists, Readable bool }
	if err := queryRow(ctx, c, t.sql(findOldTable, "$leases", quote(t.qualified("leases"))), &old); err != nil || !old.Exists {
		return err
	}

	highest := "0"
	if old.Readable {
		highest = t.sql("(select max(token) from $schema.leases)")
	}
	var row struct{ Floor uint64 }
	if err := queryRow(ctx, c, t.sql(selectFloor, "$highest", highest), &row); err != nil {
		return err
	}
	t.floor.Store(row.Floor)
	return nil
}
