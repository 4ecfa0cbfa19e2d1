package postgres_test

import (
	"fmt"
	"testing"
	"time"

	"highlander/postgres"
)

// oldTable is the table of format 0, with a row as that wrote it.
const oldTable = `create schema $schema;
create table $schema.leases (id text primary key, key bigint not null unique, token bigint not null, session bigint not null,
	node text not null, meta text not null, since timestamptz not null, ttl_ms bigint not null, released boolean not null);
insert into $schema.leases values ('worker', 1, %d, 1, 'old#1', '', now(), 12000, true);`

func TestTokensOfFormat0CarryOver(t *testing.T) {
	t.Parallel()
	server := sharedServer(t)
	past, future := time.Now().Add(-time.Hour).UnixMicro(), time.Now().Add(time.Hour).UnixMicro()
	const (
		everything  = "grant all on schema $schema to $schema; grant select on $schema.leases to $schema;"
		onlyRecords = "grant usage on schema $schema to $schema; grant select, insert, update, delete on $schema.records to $schema;"
		fallen      = `insert into $schema.records values ('id/worker', '{"id":"worker","token":1798164316428,"since":"2026-12-25T02:05:16.428Z"}');`
	)
	for _, test := range []struct {
		name     string
		token    int64
		prepared bool // an administrator has created the new table
		sql      string
	}{
		{"the first start", future, false, everything},
		{"the token has fallen since", future, true, everything + onlyRecords + fallen},
		{"the user may not create tables", future, true, onlyRecords + "grant select on $schema.leases to $schema"},
		{"the user may not read the old table", past, true, onlyRecords},
	} {
		for _, mode := range bothModes {
			t.Run(test.name+mode, func(t *testing.T) {
				schema := fmt.Sprint("old", schemas.Add(1)) // also the name of the user
				url := role(t, server, schema, schema)
				adminExecIn(t, server, schema, fmt.Sprintf(oldTable, test.token))
				if test.prepared {
					adminExec(t, server, postgres.Schema(schema))
				}
				adminExecIn(t, server, schema, test.sql)

				if got := acquire(t, openCluster(t, url+mode), "worker").Token(); got <= uint64(test.token) {
					t.Errorf("token %d follows %d", got, test.token)
				}
			})
		}
	}
}

func TestForeignTableOfLeasesDoesNotRaiseTokens(t *testing.T) {
	t.Parallel()
	server, schema := sharedServer(t), newSchema()
	adminExecIn(t, server, schema, "set role app; create schema $schema; create table $schema.leases (id int, tenant text, token text)")
	token := acquire(t, openCluster(t, inSchema(server.URL(), schema)), "worker").Token()
	if limit := time.Now().Add(time.Hour).UnixMilli(); token > uint64(limit) {
		t.Errorf("the token is %d, above %d", token, limit)
	}
}
