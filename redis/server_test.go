//go:build unix

package redis_test

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	client "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"highlander/internal/test/endpoint"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

func TestMain(m *testing.M) {
	client.SetLogger(&closedInUse)
	endpoint.UseResolver()
	suite.Parallel(4)
	os.Exit(m.Run())
}

const patience = 60 * time.Second

var must = suite.Must

// redisServer is a real server. Its user app has no rights but those of docs/clusters/redis.md.
type redisServer struct{ *servers.Redis }

const rights = "~highlander* resetchannels &highlander* +eval +evalsha +hget +hset +hdel +hlen +hgetall +publish +subscribe +select +info +time +cluster|slots"

// startServer starts a server, with more arguments if there are any.
func startServer(t testing.TB, args ...string) redisServer {
	t.Helper()
	servers.Need(t, "redis-server")
	s, err := servers.StartRedis(append(strings.Fields("--user app on >secret "+rights), args...)...)
	must(t, err)
	t.Cleanup(func() { must(t, s.Close()) })
	return redisServer{s}
}

func (s redisServer) addr() string { return strings.TrimPrefix(s.URL(), "redis://") }

// do sends a command as the administrator.
func (s redisServer) do(t testing.TB, command ...any) {
	t.Helper()
	must(t, s.try(t, command...).Err())
}

// try is do for a command that may fail, or whose answer matters.
func (s redisServer) try(t testing.TB, command ...any) *client.Cmd {
	admin := client.NewClient(&client.Options{
		Network: "unix", Addr: s.Socket(), DialTimeout: patience, ReadTimeout: patience,
		// The server would count these parts of the handshake as errors.
		DisableIdentity: true, MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
	defer func() { _ = admin.Close() }()
	return admin.Do(t.Context(), command...)
}

// says reports whether the answer to a command contains a text.
func (s redisServer) says(t testing.TB, text string, command ...any) bool {
	return strings.Contains(fmt.Sprint(s.try(t, command...).Val()), text)
}

// await polls for something of which Redis does not notify.
func await(t testing.TB, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(2 * patience); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func closeLater(t testing.TB, c io.Closer) { t.Cleanup(func() { _ = c.Close() }) }

// patient returns a URL with generous timeouts, except for those that it sets itself. The default
// timeouts are only for the tests in which a server falls silent.
func patient(url string) string {
	for _, param := range []string{"dial_timeout=", "read_timeout="} {
		switch {
		case strings.Contains(url, param):
		case strings.Contains(url, "?"):
			url += "&" + param + "1m"
		default:
			url += "?" + param + "1m"
		}
	}
	return url
}

func url(addr, prefix string) string { return "redis://app:secret@" + addr + "?prefix=" + prefix }
