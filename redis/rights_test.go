//go:build unix

package redis_test

import (
	"strings"
	"testing"

	"highlander/internal/test/manual"
	"highlander/internal/test/servers"
	"highlander/store"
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

// Its node would find the record at its next read, and count as ready, although it cannot keep a lease.
func TestUserWhoMayNotPublishStoresNothing(t *testing.T) {
	t.Parallel()
	if servers.IsRedis6() {
		t.Skip("a script cannot check rights before Redis 7")
	}
	server := startServer(t)
	server.do(t, "ACL", "SETUSER", "mute", "on", ">secret", "~*", "&*", "+@all", "-publish")
	s := openStore(t, "redis://mute:secret@"+server.addr())
	defer func() { must(t, s.Close()) }()

	if err := s.Swap(t.Context(), store.Record{Key: "a", Value: "1"}); err == nil || !strings.Contains(err.Error(), "+publish") {
		t.Errorf("the error is %v, want one that names the rights", err)
	}
	if keys, err := server.try(t, "DBSIZE").Int(); err != nil || keys > 0 {
		t.Errorf("the server has %d keys (error: %v)", keys, err)
	}
}
