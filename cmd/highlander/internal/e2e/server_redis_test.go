//go:build unix

package e2e

import (
	"strings"
	"syscall"
	"testing"

	"highlander/internal/test/servers"
)

func TestOutageOfRedisIsNotLoggedByItsClient(t *testing.T) {
	t.Parallel()
	servers.Need(t, "redis-server")
	server, err := servers.StartRedis()
	must(t, err)
	t.Cleanup(func() { must(t, server.Close()) })

	p := start(t, "run", "--id", "x", "--shutdown", "500ms", "--cluster", server.URL()+"?ttl=2s", "--", "sleep", "1000")
	p.stderr.next("command started")
	must(t, server.Crash())
	p.stderr.next("command ended")
	p.signal(syscall.SIGTERM)
	p.exits(0)
	for line := range strings.Lines(p.stderr.all()) {
		if !strings.HasPrefix(line, "time=") {
			t.Errorf("the log has the line %s", line)
		}
	}
}
