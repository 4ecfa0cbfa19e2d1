//go:build unix

package redis_test

import (
	"fmt"
	"testing"
	"time"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/test/netproxy"
	"highlander/redis"
	"highlander/store"
)

func TestCluster(t *testing.T) {
	server := startServer(t)
	clusters := 0
	highlandertest.TestCluster(t, func(t *testing.T) highlandertest.Fixture {
		clusters++
		prefix := fmt.Sprint("highlander:", clusters)
		f := netproxy.Fixture(t, server, server.addr(), 4*time.Second, func(addr string, options ...store.Option) (*store.Cluster, error) {
			return redis.Open(url(addr, prefix), options...)
		})
		f.Faults = append(f.Faults, highlandertest.Fault{Name: "the credentials are denied", Do: func(t *testing.T, _ highlander.Cluster, _ string) (allow func()) {
			server.do(t, "ACL", "SETUSER", "app", "resetpass", ">another")
			return func() { server.do(t, "ACL", "SETUSER", "app", "resetpass", ">secret") }
		}})
		f.Faults = append(f.Faults, netproxy.Edits(f.TTL, harms(server, prefix)...)...)
		return f
	})
}

// harms are what somebody can do with redis-cli.
func harms(server redisServer, prefix string) []highlandertest.Fault {
	harm := func(name string, command func(id string) []any) highlandertest.Fault {
		return highlandertest.Fault{Name: name, Do: func(t *testing.T, _ highlander.Cluster, id string) func() {
			server.do(t, command("id/"+id)...)
			return func() {}
		}}
	}
	return []highlandertest.Fault{
		harm("its record is overwritten", func(id string) []any { return []any{"HSET", prefix, id, "mine!"} }),
		harm("its record is deleted", func(id string) []any { return []any{"HDEL", prefix, id} }),
		harm("everything is deleted", func(string) []any { return []any{"FLUSHALL"} }),
	}
}
