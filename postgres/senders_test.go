package postgres_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"highlander/internal/hooks"
	"highlander/internal/test/manual"
	"highlander/internal/test/servers"
	"highlander/postgres"
	"highlander/store"
	"highlander/store/storetest"
)

// logIn returns a connection of a role.
func logIn(t *testing.T, server *servers.Postgres, role string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), strings.Replace(server.URL(), servers.PostgresUser+":", role+":", 1))
	must(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

// logOut closes a connection, and waits until its backend has ended.
func logOut(t *testing.T, server *servers.Postgres, conn *pgx.Conn) {
	t.Helper()
	pid := conn.PgConn().PID()
	must(t, conn.Close(t.Context()))
	eventually(t, "the backend has ended", func() bool {
		return admin[int](t, server, "select count(*) from pg_stat_activity where pid = $1", pid) == 0
	})
}

// heldWatch is a watch that does not go on after a report until the test has asked for the next one. So the
// test can end a sender before the watch looks at its notification.
type heldWatch struct {
	t       *testing.T
	reports chan store.Changes
	resume  chan struct{}
}

func holdWatch(t *testing.T, s store.Store, role hooks.Role) (w heldWatch, all store.Changes) {
	w = heldWatch{t: t, reports: make(chan store.Changes), resume: make(chan struct{})}
	ctx, cancel := context.WithTimeout(hooks.WithRole(t.Context(), func() hooks.Role { return role }), patience)
	var watching sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		watching.Wait()
	})
	watching.Go(func() {
		defer close(w.reports)
		_ = s.Watch(ctx, func(c store.Changes) { // an error fails the next call of next
			select {
			case w.reports <- c:
			case <-ctx.Done():
			}
			select {
			case <-w.resume:
			case <-ctx.Done():
			}
		})
	})
	return w, <-w.reports
}

func (w heldWatch) next() store.Changes {
	w.t.Helper()
	w.resume <- struct{}{}
	c, ok := <-w.reports
	if !ok {
		w.t.Fatal("the watch has ended")
	}
	return c
}

func TestOnlyWhatAWriterHasSentIsBelieved(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	adminExec(t, server, "set role app;"+postgres.Schema("")+"insert into highlander.records values ('id/a', 'true')")
	role(t, server, "nobody", "")
	role(t, server, "reader", "")
	adminExec(t, server, "grant usage on schema highlander to reader; grant select on highlander.records to reader")

	for i, test := range []struct {
		sender string
		leaves bool
		node   hooks.Role
	}{
		{"nobody", false, hooks.Holding},
		{"nobody", true, hooks.Holding},
		{"reader", false, hooks.Standby},
		{"nobody", false, hooks.Resting},
	} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			w, all := holdWatch(t, openStore(t, server.URL()), test.node)
			stored := all.Records[slices.IndexFunc(all.Records, func(r store.Record) bool { return r.Key == "id/a" })]

			sender := logIn(t, server, test.sender)
			for _, forged := range []string{
				" id/a 1.1 false", " id/a " + stored.Revision + " false", " id/a", " node/b 1.1 false", "", ` id/'\ 1.1 false`,
			} {
				_, err := sender.Exec(t.Context(), "select pg_notify('highlander.records', pg_current_xact_id() || $1::text)", forged)
				must(t, err)
			}
			if test.leaves {
				logOut(t, server, sender)
			}

			// A writer's notification counts although the writer has left.
			writer, key := logIn(t, server, servers.PostgresUser), fmt.Sprint("node/c", i)
			_, err := writer.Exec(t.Context(), "insert into highlander.records values ($1, 'true')", key)
			must(t, err)
			logOut(t, server, writer)
			if got := w.next(); got.All || len(got.Records) != 1 || got.Records[0].Key != key {
				t.Errorf("the watch reports %+v, want only %s", got, key)
			}
		})
	}
}

func TestTruncationByASenderThatHasLeftIsBelieved(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	adminExec(t, server, "set role app;"+postgres.Schema("")+"insert into highlander.records values ('id/a', 'true')")
	w, _ := holdWatch(t, openStore(t, server.URL()), hooks.Holding)

	writer := logIn(t, server, servers.PostgresUser)
	_, err := writer.Exec(t.Context(), "truncate highlander.records")
	must(t, err)
	logOut(t, server, writer)
	if got := w.next(); !got.All || len(got.Records) > 0 {
		t.Errorf("the watch reports %+v, want an empty table", got)
	}
}

// Each write would otherwise cost every node a query.
func TestKnownWriterIsBelievedWithoutAQuery(t *testing.T) {
	t.Parallel()
	server := startServer(t, "log_statement=all")
	adminExec(t, server, "set role app;"+postgres.Schema(""))
	role(t, server, "member", "")
	adminExec(t, server, "alter role member noinherit; grant app to member; alter role member set role app")

	for _, login := range []string{servers.PostgresUser, "member"} {
		count := func(text string) int { return strings.Count(server.LogTail(1<<20), text) }
		lists := count("pg_stat_get_backend_idset")
		w := storetest.Watch(t, openStore(t, strings.Replace(server.URL(), servers.PostgresUser+":", login+":", 1)))
		writer := logIn(t, server, login)
		for i := range 5 {
			_, err := writer.Exec(t.Context(), "insert into highlander.records values ($1, 'true')", fmt.Sprint("id/", login, i))
			must(t, err)
			w.Next()
		}
		w.Stop()
		if lists, reads := count("pg_stat_get_backend_idset")-lists, count("as reset"); lists != 1 || reads != 0 {
			t.Errorf("%s: the node has listed the writers %d times and read the rows %d times, want 1 and 0", login, lists, reads)
		}
	}
}

func TestDatabaseOfTheManualAdmitsNoOtherRole(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	for statement := range strings.Lines(manual.Block(t, "clusters/postgres.md", "create role")) {
		adminExec(t, server, statement)
	}
	url := func(login string) string {
		return "postgres://" + login + "@" + server.Addr + "/highlander?sslmode=disable"
	}
	must(t, openStore(t, url("highlander:change-me")).Swap(t.Context(), store.Record{Key: "id/a", Value: "1"}))
	wantLine(t, watchError(t, openStore(t, url(servers.PostgresUser+":"+servers.PostgresPassword))), "permission denied for database")
}
