package examples

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"highlander"
	"highlander/cron"
	_ "highlander/gossip"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	_ "highlander/postgres"
)

func TestServiceRelaysEveryOrderThroughAKill(t *testing.T) {
	servers.Need(t, "postgres")
	t.Parallel()
	binary := build(t, "service")

	for _, leases := range []string{"postgres", "embedded"} {
		t.Run(leases, func(t *testing.T) {
			t.Parallel()
			runtime.LockOSThread() // the replicas end with the thread that starts them
			s := startShop(t, binary, leases == "embedded")

			s.order(0, "first")
			first := s.awaitMessages("first")
			holder, standby := first.replica, 1-first.replica
			s.awaitPage(holder, "/metrics", `highlander_running\{id="relay"\} 1`)
			s.awaitPage(standby, "/metrics", `highlander_running\{id="relay"\} 0`)
			s.awaitPage(standby, "/admin/", "<html")

			var items []string
			for i := range 40 {
				if i == 20 {
					s.replicas[holder].end(t, syscall.SIGKILL)
				}
				items = append(items, fmt.Sprint("item", i))
				s.order(standby, items[i])
			}
			if last := s.awaitMessages(items...); last.replica != standby || last.token <= first.token {
				t.Errorf("the first message is %+v and the last %+v; want another replica with a higher token", first, last)
			}

			s.exec(`UPDATE outbox SET sent = now() - interval '8 days' WHERE body->>'item' = 'first'`)
			s.trigger("purge")
			s.trigger("report")
			s.awaitTrue(`SELECT count(*) = 40 FROM outbox WHERE sent IS NOT NULL`)
			s.awaitTrue(`SELECT EXISTS (SELECT FROM reports)`)
			s.awaitPage(standby, "/admin/api/state", `@hourly`)

			s.restartDatabase(standby)

			// As if a later relay had sent a message.
			s.exec(`UPDATE fences SET token = 9223372036854775807`)
			s.order(standby, "fenced")
			s.awaitPage(standby, "/admin/api/state", `fenced off`)
			s.awaitPage(standby, "/metrics", `highlander_failures_total\{id="relay"\} [1-9]`)
			if code := s.replicas[standby].end(t, syscall.SIGTERM); code != 0 {
				t.Errorf("the exit code after SIGTERM is %d", code)
			}
			for len(s.messages) > 0 {
				if m := <-s.messages; strings.Contains(m.line, "fenced") {
					t.Errorf("a relay with a lower token has published %s", m.line)
				}
			}
		})
	}
}

// build builds an example, and returns the path of its binary.
func build(t *testing.T, name string) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), name)
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", binary, "./"+name).CombinedOutput(); err != nil {
		t.Fatalf("build the example: %v\n%s", err, out)
	}
	return binary
}

// database is a new PostgreSQL server.
type database struct {
	t      *testing.T
	server *servers.Postgres
	db     *pgxpool.Pool
}

func startDatabase(t *testing.T) database {
	t.Helper()
	server, err := servers.StartPostgres()
	must(t, err)
	t.Cleanup(func() { must(t, server.Close()) })
	db, err := pgxpool.New(t.Context(), server.URL())
	must(t, err)
	t.Cleanup(db.Close)
	return database{t, server, db}
}

// shop is two replicas of the example service, and their database.
type shop struct {
	database
	cluster  highlander.Cluster // the test's own node
	replicas [2]*process
	public   [2]string
	admin    [2]string
	messages chan message
}

type message struct {
	replica int
	token   uint64
	line    string
}

func startShop(t *testing.T, binary string, embedded bool) *shop {
	t.Helper()
	s := &shop{database: startDatabase(t), messages: make(chan message, 1000)}

	// The test's node is the oldest, so an embedded cluster keeps its coordinator at the kill.
	ownURL, replicaURL := s.server.URL(), func() string { return "" }
	if embedded {
		addr := servers.FreeAddr()
		ownURL = "gossip://" + addr + "?expect=1"
		replicaURL = func() string { return "gossip://" + servers.FreeAddr() + "?expect=2&join=" + addr }
	}
	var err error
	s.cluster, err = highlander.Open(t.Context(), ownURL)
	must(t, err)
	t.Cleanup(func() { must(t, s.cluster.Close()) })

	for i := range s.replicas {
		s.public[i], s.admin[i] = servers.FreeAddr(), servers.FreeAddr()
		s.replicas[i] = start(t, func(line string) {
			m := message{replica: i, line: line}
			if _, err := fmt.Sscanf(line, "message %d token %d", new(int), &m.token); err != nil {
				t.Errorf("replica %d prints %q", i, line)
			}
			s.messages <- m
		}, "DATABASE_URL="+s.server.URL(), "env", "HIGHLANDER_CLUSTER="+replicaURL(), binary, "-addr", s.public[i], "-admin", s.admin[i])
	}
	for i := range s.replicas {
		s.awaitPage(i, "/readyz", "")
		eventually(t, func() error { return get("http://"+s.public[i]+"/orders", http.StatusMethodNotAllowed, "") })
	}
	return s
}

func (s *shop) order(replica int, item string) {
	s.t.Helper()
	answer, err := http.PostForm("http://"+s.public[replica]+"/orders", url.Values{"item": {item}})
	must(s.t, err)
	must(s.t, answer.Body.Close())
	if answer.StatusCode != http.StatusCreated {
		s.t.Fatalf("the order of %s gets %s", item, answer.Status)
	}
}

// restartDatabase checks that a replica outlasts a restart of the database, and stays ready.
func (s *shop) restartDatabase(replica int) {
	s.t.Helper()
	bestseller := "http://" + s.public[replica] + "/bestseller"
	eventually(s.t, func() error { return get(bestseller, http.StatusOK, "") })

	must(s.t, s.server.Crash())
	s.db.Reset()
	for end := time.Now().Add(2 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) { // each child fails meanwhile
		must(s.t, get("http://"+s.admin[replica]+"/readyz", http.StatusOK, ""))
		must(s.t, get(bestseller, http.StatusOK, ""))
	}
	must(s.t, s.server.Start())

	s.exec(`INSERT INTO orders (item) SELECT 'shield' FROM generate_series(1, 3)`)
	eventually(s.t, func() error { return get(bestseller, http.StatusOK, "shield") })
	s.order(replica, "after the restart")
	s.awaitMessages("after the restart")
}

// awaitMessages waits until there was a message for each item, and returns that of the last item.
func (s *shop) awaitMessages(items ...string) message {
	s.t.Helper()
	seen := map[string]message{}
	for len(seen) < len(items) {
		select {
		case m := <-s.messages:
			for _, item := range items {
				if strings.Contains(m.line, `"`+item+`"`) {
					seen[item] = m
				}
			}
		case <-time.After(patience):
			s.t.Fatalf("of %q, only these were published: %v", items, seen)
		}
	}
	return seen[items[len(items)-1]]
}

func (s *shop) trigger(job string) {
	s.t.Helper()
	eventually(s.t, func() error { return cron.NewClient(s.cluster).Trigger(s.t.Context(), job) })
}

func (s database) exec(sql string) {
	s.t.Helper()
	_, err := s.db.Exec(s.t.Context(), sql)
	must(s.t, err)
}

func (s database) awaitTrue(query string) {
	s.t.Helper()
	eventually(s.t, func() error {
		var ok bool
		must(s.t, s.db.QueryRow(s.t.Context(), query).Scan(&ok))
		if !ok {
			return fmt.Errorf("not true: %s", query)
		}
		return nil
	})
}

func (s *shop) awaitPage(replica int, path, pattern string) {
	s.t.Helper()
	eventually(s.t, func() error { return get("http://"+s.admin[replica]+path, http.StatusOK, pattern) })
}

// get returns an error unless a URL answers with a status, and with a body that matches a pattern.
func get(url string, status int, pattern string) error {
	answer, err := http.Get(url)
	if err != nil {
		return err
	}
	defer func() { _ = answer.Body.Close() }()

	body, err := io.ReadAll(answer.Body)
	if err == nil && (answer.StatusCode != status || !regexp.MustCompile(pattern).Match(body)) {
		err = fmt.Errorf("%s answers %s, want %d and %s:\n%s", url, answer.Status, status, pattern, body)
	}
	return err
}

// eventually calls try until it succeeds.
func eventually(t *testing.T, try func() error) {
	t.Helper()
	retry, giveUp := time.Tick(50*time.Millisecond), time.After(patience)
	for err := try(); err != nil; err = try() {
		select {
		case <-retry:
		case <-giveUp:
			t.Fatal(err)
		}
	}
}

var must = suite.Must
