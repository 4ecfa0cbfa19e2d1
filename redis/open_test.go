package redis_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"

	client "github.com/redis/go-redis/v9"

	"highlander/redis"
	"highlander/store"
)

// New depends on details of go-redis here, so "make test-oldest test-newest" must run this test.
func TestNewRefusesOnlyFailoverClients(t *testing.T) {
	t.Parallel()
	offline := errors.New("this test has no server")
	dial := func(context.Context, string, string) (net.Conn, error) { return nil, offline }
	addrs := []string{"127.0.0.1:1"}
	failover := func() *client.FailoverOptions {
		return &client.FailoverOptions{MasterName: "main", SentinelAddrs: addrs, Dialer: dial}
	}
	universal := func(o client.UniversalOptions) client.UniversalClient {
		o.Addrs, o.Dialer = addrs, dial
		return client.NewUniversalClient(&o)
	}
	ownSlots := func(context.Context) ([]client.ClusterSlot, error) { return nil, offline }

	for name, c := range map[string]struct {
		client    client.UniversalClient
		isRefused bool
	}{
		"NewFailoverClient":             {client.NewFailoverClient(failover()), true},
		"NewFailoverClusterClient":      {client.NewFailoverClusterClient(failover()), true},
		"MasterName":                    {universal(client.UniversalOptions{MasterName: "main"}), true},
		"MasterName and RouteByLatency": {universal(client.UniversalOptions{MasterName: "main", RouteByLatency: true}), true},
		"MasterName and IsClusterMode":  {universal(client.UniversalOptions{MasterName: "main", IsClusterMode: true}), true},
		"a copy with another timeout":   {client.NewFailoverClient(failover()).WithTimeout(0), true},
		"an embedded client":            {struct{ *client.Client }{client.NewFailoverClient(failover())}, true},
		"a single server":               {universal(client.UniversalOptions{}), false},
		"a Redis Cluster":               {universal(client.UniversalOptions{IsClusterMode: true}), false},
		"the program's ClusterSlots":    {client.NewClusterClient(&client.ClusterOptions{ClusterSlots: ownSlots, Dialer: dial}), false},
	} {
		t.Run(name, func(t *testing.T) {
			defer func() { _ = c.client.Close() }()
			cluster, err := redis.New(c.client, "", store.WithLogger(slog.New(slog.DiscardHandler)))
			if err == nil {
				defer func() { _ = cluster.Close() }()
			}
			if (err != nil) != c.isRefused || err != nil && !strings.Contains(err.Error(), "redis.Open") {
				t.Errorf("got the error %v; want a refusal that names redis.Open: %t", err, c.isRefused)
			}
		})
	}
}
