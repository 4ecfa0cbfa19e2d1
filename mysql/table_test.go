package mysql_test

import (
	"bytes"
	"cmp"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"highlander/internal/base/async"
	"highlander/mysql"
	"highlander/store"
)

// logBuffer collects the lines of a logger.
type logBuffer struct {
	mu    sync.Mutex
	lines bytes.Buffer
}

func (b *logBuffer) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.lines.Write(line)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.lines.String()
}

func (b *logBuffer) option() store.Option {
	return store.WithLogger(async.AtOnce(slog.New(slog.NewTextHandler(b, &slog.HandlerOptions{Level: slog.LevelDebug}))))
}

func TestTheFirstWriteCreatesTheTableAndLogsIt(t *testing.T) {
	t.Parallel()
	server, table := sharedServer(t), newTable()
	db := openDB(t, server.AdminDSN())
	var log logBuffer
	var nodes []*view
	for range 4 {
		nodes = append(nodes, watch(t, openStore(t, server.URL()+"?table="+table, log.option())))
	}
	if n := value[int](t, db, "select count(*) from information_schema.tables where table_name = '"+table+"'"); n != 0 {
		t.Error("reading has created the table")
	}

	var writing sync.WaitGroup
	for i, node := range nodes {
		writing.Go(func() {
			if err := node.Swap(t.Context(), store.Record{Key: fmt.Sprint("id/", i), Value: "x"}); err != nil {
				t.Error(err)
			}
		})
	}
	writing.Wait()
	for i := range nodes {
		nodes[0].await(fmt.Sprint("id/", i), "x")
	}
	if n := strings.Count(log.String(), `level=INFO msg="created the lease table" table=`+table); n != 1 {
		t.Errorf("the creation is logged %d times:\n%s", n, &log)
	}
}

func TestCreatingTheTableCanBeTurnedOff(t *testing.T) {
	t.Parallel()
	server, table := sharedServer(t), newTable()
	nodes := []*view{
		watch(t, openStore(t, server.URL()+"?create=false&table="+table)),
		watch(t, poolStore(t, openDB(t, server.DSN()), table, store.WithoutCreate())),
	}
	for _, node := range nodes {
		wantError(t, node.Swap(t.Context(), store.Record{Key: "id/a", Value: "x"}), table, "does not exist", "highlander schema")
	}

	admin(t, server, mysql.Schema(table)+mysql.Schema(table)) // it can run twice
	for i, node := range nodes {
		node.put(fmt.Sprint("id/", i), "x")
	}
}

func TestTheDocumentedRightsSuffice(t *testing.T) {
	t.Parallel()
	server, table := sharedServer(t), newTable()
	user := func(name, rights string) store.Store {
		name += "_" + table
		admin(t, server, "create user "+name+" identified by 'secret'", "grant "+rights+" on "+table+" to "+name)
		return openStore(t, "mysql://"+name+":secret@"+server.Addr+"/app?ttl=1s&table="+table)
	}
	admin(t, server, mysql.Schema(table))
	writer, reader := watch(t, user("writer", "select, insert, update, delete")), watch(t, user("reader", "select"))
	blind := user("blind", "insert")

	for _, value := range []string{"inserted", "updated", ""} {
		writer.put("id/a", value)
		reader.await("id/a", value)
	}
	record := store.Record{Key: "id/b", Value: "x"}
	wantError(t, reader.Swap(t.Context(), record), "denied", "grant SELECT, INSERT, UPDATE and DELETE", table)
	wantError(t, watchError(t, blind), "denied", "grant SELECT, INSERT, UPDATE and DELETE", table)

	admin(t, server, "drop table "+table)
	wantError(t, writer.Swap(t.Context(), record), "may not create it", "highlander schema")
}

func TestAForeignTableIsRefusedByName(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ name, old, new, want string }{
		{"other columns", "record_key", "id", "is not a Highlander table"},
		{"keys with a collation", "varbinary(200)", "varchar(200)", "is not a Highlander table"},
		{"short values", "varbinary(4000)", "varbinary(255)", "is not a Highlander table"},
		{"no primary key", " primary key", "", "is not a Highlander table"},
		{"no transactions", "InnoDB", "MyISAM", "ENGINE = InnoDB"},
	} {
		t.Run(test.name, func(t *testing.T) {
			server, table := sharedServer(t), newTable()
			admin(t, server, strings.Replace(mysql.Schema(table), test.old, test.new, 1))
			s := openStore(t, server.URL()+"?table="+table)

			wantError(t, watchError(t, s), table, test.want)
			if err := s.Swap(t.Context(), store.Record{Key: "id/a", Value: "x"}); err == nil {
				t.Error("Swap has succeeded")
			}
			if n := value[int](t, openDB(t, server.AdminDSN()), "select count(*) from "+table); n != 0 {
				t.Errorf("the table has %d rows", n)
			}
		})
	}
}

func TestTablesAreSeparateClusters(t *testing.T) {
	t.Parallel()
	server := sharedServer(t)
	for _, table := range []string{"", "select", "0", "My-Leases", strings.Repeat("x", 64)} {
		v := watch(t, poolStore(t, openDB(t, server.DSN()), table))
		if len(v.records) > 0 {
			t.Errorf("table %q has %v", table, v.records)
		}
		v.put("id/a", "x")
		v.watching.Stop()
		admin(t, server, "drop table `"+cmp.Or(table, mysql.DefaultTable)+"`")
	}
}
