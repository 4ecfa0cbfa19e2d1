//go:build unix

package redis_test

import (
	"os"
	"testing"

	client "github.com/redis/go-redis/v9"

	"highlander/internal/connect/servererr"
	"highlander/internal/hooks"
	"highlander/internal/test/slowserver"
	"highlander/redis"
	"highlander/store"
	"highlander/store/storetest"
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
				MakeReadOnly: func() { old.do(t, "REPLICAOF", hostOf(next), portOf(next)) },
				RejectLogins: func() { old.do(t, "ACL", "SETUSER", "app", "resetpass", ">other") },
			}.TestProbes(t)
		})
	}
}

// prober returns a function that makes one probe for a node, which has connected by then.
func prober(t *testing.T, url string) func() error {
	t.Helper()
	cluster, err := redis.Open(patient(url))
	must(t, err)
	closeLater(t, cluster)
	storetest.First(t, cluster.Store())
	return func() error {
		return cluster.Store().(hooks.Prober).Probe(t.Context(), func(hooks.Answer) bool { return false })
	}
}

func TestProbeLogsInWithAllOptionsOfTheNode(t *testing.T) {
	t.Parallel()
	const query = "?auth_empty_password=true"
	if _, err := client.ParseURL("redis://host" + query); err != nil && os.Getenv("GOWORK") == "off" {
		t.Skipf("the oldest go-redis, which only a test without the workspace gets, lacks the option: %v", err)
	}
	server := startServer(t)
	server.do(t, "ACL", "SETUSER", "app", "nopass")
	server.do(t, "CONFIG", "SET", "requirepass", "other")
	must(t, prober(t, "redis://app@"+server.addr()+query)())
}

// Such a login cannot lock an account, and may succeed later without a change of the node's password.
func TestMissingPasswordDoesNotEndTheProbes(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	probe := prober(t, server.URL())
	server.do(t, "CONFIG", "SET", "requirepass", "other")
	if err := probe(); !client.IsAuthError(err) || servererr.IsDenied(err) {
		t.Errorf("got the error %v", err)
	}
}
