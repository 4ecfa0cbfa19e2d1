package mysql_test

import (
	"context"
	"os/exec"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/internal/test/servers"
	"highlander/store"
)

// dump returns the statements of a dump of a database.
func dump(t *testing.T, server *servers.MySQL, args ...string) (statements []string) {
	t.Helper()
	program := "mariadb-dump"
	if !servers.IsMariaDB() {
		program = strings.TrimSuffix(servers.MySQLProgram(), "d") + "dump"
		args = append([]string{"--set-gtid-purged=OFF"}, args...)
	}
	servers.Need(t, program)
	args = append([]string{"--no-defaults", "--socket=" + server.Socket(), "--user=root", "--single-transaction", "--skip-comments"}, args...)
	out, err := exec.CommandContext(t.Context(), program, args...).Output()
	must(t, err)

	for statement := range strings.SplitSeq(string(out), ";\n") {
		if strings.TrimSpace(statement) != "" {
			statements = append(statements, statement)
		}
	}
	return statements
}

// restore runs statements slowly, as a client on another continent does, and calls after for each.
func restore(t *testing.T, server *servers.MySQL, database string, statements []string, after func(string)) {
	t.Helper()
	db := openDB(t, strings.TrimSuffix(server.AdminDSN(), "app")+database)
	db.SetMaxOpenConns(1)
	for _, statement := range statements {
		if _, err := db.ExecContext(t.Context(), statement); err != nil {
			t.Fatalf("%.60q: %v", statement, err)
		}
		after(statement)
		time.Sleep(30 * time.Millisecond)
	}
}

// newDatabase returns the name and the URL of an empty database.
func newDatabase(t *testing.T, server *servers.MySQL) (name, url string) {
	name = "db" + strings.TrimPrefix(newTable(), "leases_")
	admin(t, server, "create database "+name, "grant all on "+name+".* to app")
	return name, strings.TrimSuffix(server.URL(), "app") + name
}

// compete has a node wait for a lease. The channel is closed when it has it.
func compete(t *testing.T, node *store.Cluster, id string) <-chan struct{} {
	acquired, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		if _, err := node.Acquire(t.Context(), id, highlander.AcquireOptions{}); err == nil {
			close(acquired)
		}
	}()
	t.Cleanup(func() { <-done })
	return acquired
}

// wantOnlyHolder checks that a lease has lasted, once a rival has got an id that nobody else wants.
// By then, a rival that takes the held id for free has it.
func wantOnlyHolder(t *testing.T, lease highlander.Lease, rival *store.Cluster, acquired <-chan struct{}) {
	t.Helper()
	acquire(t, rival, "other")
	select {
	case <-acquired:
		t.Error("a second node has the lease")
	default:
	}
	must(t, lease.Err())
}

func TestADumpIsRestoredWhileNodesRun(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{"its tables": nil, "the whole database": {"--add-drop-database", "--databases"}} {
		t.Run(name, func(t *testing.T) {
			server := sharedServer(t)
			database, url := newDatabase(t, server)
			url += "?ttl=30s&poll=20ms"
			holder, standby := openNode(t, url), openNode(t, url)
			lease := acquire(t, holder, "job")
			acquired := compete(t, standby, "job")
			statements := dump(t, server, append(args, database)...)

			for range 3 {
				restore(t, server, database, statements, func(string) {})
				eventually(t, "the holder is known again", func() bool {
					holders, err := openNode(t, url).Holders(t.Context())
					return err == nil && len(holders) == 1 && holders[0].Node == holder.Node()
				})
			}
			select {
			case <-acquired:
				t.Error("a second node has the lease")
			default:
			}
			must(t, lease.Err())
		})
	}
}

func TestANodeThatStartsDuringARestoreWaitsForIt(t *testing.T) {
	t.Parallel()
	server := sharedServer(t)
	database, url := newDatabase(t, server)
	lease := acquire(t, openNode(t, url+"?ttl=40s&poll=50ms"), "job")

	newcomer := openNode(t, url+"?ttl=40s&poll=2s")
	var acquired <-chan struct{}
	restore(t, server, database, dump(t, server, database), func(statement string) {
		if strings.Contains(statement, "DROP TABLE") {
			acquired = compete(t, newcomer, "job")
		}
	})
	wantOnlyHolder(t, lease, newcomer, acquired)
}

// The holder waits for a restore that never comes. The newcomer knows nothing of that.
func TestAHolderWritesBackOnceAnotherNodeHasFilledTheTable(t *testing.T) {
	t.Parallel()
	for _, statement := range []string{"drop table ", "truncate "} {
		server, table := sharedServer(t), newTable()
		url := server.URL() + "?ttl=1m&poll=500ms&table=" + table
		lease := acquire(t, openNode(t, url), "job")
		admin(t, server, statement+table)

		newcomer := openNode(t, url)
		wantOnlyHolder(t, lease, newcomer, compete(t, newcomer, "job"))
	}
}

func TestAWriteToAVanishedTableSaysWhyItWaits(t *testing.T) {
	t.Parallel()
	server, table := sharedServer(t), newTable()
	v := watch(t, openStore(t, server.URL()+"?table="+table))
	v.put("id/a", "x")
	admin(t, server, "truncate "+table)

	eventually(t, "the error names the restore", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 250*time.Millisecond)
		defer cancel()
		err := v.Swap(ctx, store.Record{Key: "id/b", Value: "x"})
		wantError(t, err)
		return strings.Contains(err.Error(), "as during a restore")
	})
}
