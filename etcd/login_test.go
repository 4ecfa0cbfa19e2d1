package etcd_test

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/servers"
	"highlander/store"
	"highlander/store/storetest"
)

// startEtcd34 starts the etcd that is installed, which CI takes from the 3.4 line.
func startEtcd34(t *testing.T, args ...string) *servers.Etcd {
	t.Helper()
	servers.Need(t, "etcd")
	s, err := servers.StartEtcdProgram("etcd", 1, args...)
	must(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// metric returns the first submatch of a pattern in the metrics of a server.
func metric(t *testing.T, s *servers.Etcd, pattern string) string {
	t.Helper()
	answer, err := http.Get("http://" + s.Endpoints()[0] + "/metrics")
	must(t, err)
	defer func() { _ = answer.Body.Close() }()
	text, err := io.ReadAll(answer.Body)
	must(t, err)
	found := regexp.MustCompile(pattern).FindSubmatch(text)
	if found == nil {
		t.Fatalf("no metric matches %s", pattern)
	}
	return string(found[1])
}

func countLogins(t *testing.T, s *servers.Etcd) int {
	t.Helper()
	n, err := strconv.Atoi(metric(t, s, `grpc_server_started_total\{grpc_method="Authenticate".*\} (\d+)`))
	must(t, err)
	return n
}

// etcd 3.4 refuses a login that carries an invalid token, such as an expired one.
func TestLoginOnAnOldServer(t *testing.T) {
	t.Parallel()
	server := startEtcd34(t)
	s := openStore(t, server.URL()+"?"+addUser(t, server, "/highlander/"))
	defer func() { _ = s.Close() }()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	must(t, s.Swap(ctx, store.Record{Key: "a", Value: "1"}))

	_, err := admin(t, server).UserChangePassword(ctx, "user", "secret") // this revokes the user's tokens
	must(t, err)
	before := countLogins(t, server)
	must(t, s.Swap(ctx, store.Record{Key: "b", Value: "1"}))
	w := storetest.Watch(t, s)
	must(t, s.Swap(ctx, store.Record{Key: "c", Value: "1"}))
	awaitKey(w, "c")
	if n := countLogins(t, server) - before; n != 1 {
		t.Errorf("%d logins since the token was revoked, want 1", n)
	}
}

func TestARefusedPasswordIsRetriedWithBackoff(t *testing.T) {
	t.Parallel()
	server := startServer(t, 1)
	user := addUser(t, server, "/highlander/")
	_, file, _ := strings.Cut(user, "password-file=")
	must(t, os.WriteFile(file, []byte("later"), 0o600))
	s := openStore(t, server.URL()+"?"+user)
	defer func() { _ = s.Close() }()
	write := func() error { return s.Swap(t.Context(), store.Record{Key: "a", Value: "1"}) }

	before, start := countLogins(t, server), time.Now()
	for range 200 {
		if err := write(); err == nil || !strings.Contains(err.Error(), "authentication failed") {
			t.Fatalf("error %v, want a failed authentication", err)
		}
	}
	allowed := 1 + int(time.Since(start)/(500*time.Millisecond))
	if n := countLogins(t, server) - before; n > allowed {
		t.Errorf("%d logins, want at most %d", n, allowed)
	}

	_, err := admin(t, server).UserChangePassword(t.Context(), "user", "later")
	must(t, err)
	for end := time.Now().Add(patience); write() != nil; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the password is not tried again")
		}
	}
}

func TestAuthenticationMayBeEnabledLater(t *testing.T) {
	t.Parallel()
	server := startServer(t, 1)
	file := t.TempDir() + "/password"
	must(t, os.WriteFile(file, []byte("secret"), 0o600))
	s := openStore(t, server.URL()+"?user=user&password-file="+file)
	defer func() { _ = s.Close() }()
	must(t, s.Swap(t.Context(), store.Record{Key: "a", Value: "1"}))
	addUser(t, server, "/highlander/")
	must(t, s.Swap(t.Context(), store.Record{Key: "b", Value: "1"}))
}

// logLines is a log that passes on its lines while there is room.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	select {
	case l <- string(line):
	default:
	}
	return len(line), nil
}

func TestAWarningNamesAnOldVersion(t *testing.T) {
	t.Parallel()
	server := startEtcd34(t)
	version := metric(t, server, `etcd_server_version\{server_version="(.*)"\}`)
	if !regexp.MustCompile(`^3\.4\.[12]?\d$`).MatchString(version) {
		t.Skipf("etcd %s is installed; this test needs 3.4.29 or earlier", version)
	}
	lines := make(logLines, 100)
	acquire(t, open(t, server.URL()+"?"+addUser(t, server, "/highlander/"), store.WithLogger(slog.New(slog.NewTextHandler(lines, nil)))), "id")
	for timeout := time.After(patience); ; {
		select {
		case line := <-lines:
			if strings.Contains(line, "level=WARN") && strings.Contains(line, "version="+version) {
				return
			}
		case <-timeout:
			t.Fatal("no warning names the version")
		}
	}
}
