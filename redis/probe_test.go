//go:build unix

package redis_test

import (
	"testing"

	client "github.com/redis/go-redis/v9"

	"highlander/internal/test/slowserver"
	"highlander/redis"
	"highlander/store"
)

func TestProbes(t *testing.T) {
	t.Parallel()
	own := func(addr string) (*store.Cluster, error) { return redis.Open(patient(url(addr, "highlander"))) }
	for name, open := range map[string]func(addr string) (*store.Cluster, error){
		"own":          own,
		"without INFO": own,
		"shared": func(addr string) (*store.Cluster, error) {
			shared := client.NewClient(&client.Options{Addr: addr, Username: "app", Password: "secret"})
			closeLater(t, shared)
			return redis.New(shared, "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			old, next := startServer(t), startServer(t)
			if name == "without INFO" {
				old.do(t, "ACL", "SETUSER", "app", "-info")
				next.do(t, "ACL", "SETUSER", "app", "-info")
			}
			slowserver.Pair{
				Old: old.addr(), New: next.addr(), DialsAfterMove: name == "shared",
				Open: func(addr string) store.Store {
					cluster, err := open(addr)
					must(t, err)
					return cluster.Store()
				},
				MakeReadOnly: func() { old.do(t, "CONFIG", "SET", "min-replicas-to-write", "1") },
				RejectLogins: func() { old.do(t, "ACL", "SETUSER", "app", "resetpass", ">other") },
			}.TestProbes(t)
		})
	}
}
