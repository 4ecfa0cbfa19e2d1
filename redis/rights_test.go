//go:build unix

package redis_test

import (
	"strings"
	"testing"

	"highlander/internal/test/manual"
)

func TestTheUserOfTheManualIsNeverDenied(t *testing.T) {
	t.Parallel()
	primary := startServer(t)
	sentinel := startSentinel(t, monitor("main", primary))
	for server, line := range map[redisServer]string{
		primary:  manual.Block(t, "clusters/redis.md", "ACL SETUSER highlander on >change-me ~"),
		sentinel: manual.Block(t, "clusters/redis.md", "ACL SETUSER highlander on >change-me +sentinel"),
	} {
		var command []any
		for word := range strings.FieldsSeq(line) {
			command = append(command, word)
		}
		server.do(t, command...)
	}

	handOver(t, "redis://highlander:change-me@"+primary.addr()+"/1", "redis+sentinel://highlander:change-me@"+sentinel.addr()+"/1")

	for _, server := range []redisServer{primary, sentinel} {
		if denials, err := server.try(t, "ACL", "LOG").Slice(); err != nil || len(denials) > 0 {
			t.Errorf("ACL LOG has %v (error: %v)", denials, err)
		}
	}
	// A command that this release does not know may be denied by a later release.
	if primary.says(t, "errorstat_ERR", "INFO", "errorstats") {
		t.Errorf("commands have failed: %v", primary.try(t, "INFO", "errorstats").Val())
	}
}
