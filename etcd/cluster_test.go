package etcd_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"highlander"
	"highlander/etcd"
	"highlander/highlandertest"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/store"
)

func TestCluster(t *testing.T) {
	server := startServer(t, 1)
	user := addUser(t, server, "/test/")
	clusters := 0
	highlandertest.TestCluster(t, func(t *testing.T) highlandertest.Fixture {
		clusters++
		prefix := fmt.Sprint("/test/", clusters)
		f := netproxy.Fixture(t, server, server.Endpoints()[0], 2500*time.Millisecond, func(addr string, options ...store.Option) (*store.Cluster, error) {
			return etcd.Open("etcd://"+addr+prefix+"?"+user, options...)
		})
		f.Faults = append(f.Faults, highlandertest.Fault{Name: "the credentials are denied", Do: func(t *testing.T, _ highlander.Cluster, _ string) (allow func()) {
			client := admin(t, server)
			_, err := client.UserRevokeRole(t.Context(), "user", "user")
			must(t, err)
			return func() {
				_, err := client.UserGrantRole(t.Context(), "user", "user")
				must(t, err)
			}
		}})
		f.Faults = append(f.Faults, netproxy.Edits(f.TTL, harms(server, prefix)...)...)
		return f
	})
}

// harms are what somebody with etcdctl can do.
func harms(server *servers.Etcd, prefix string) (harms []highlandertest.Fault) {
	for _, harm := range []struct {
		name string
		do   func(ctx context.Context, client *clientv3.Client, node, id string) error
	}{
		{"its record is deleted", func(ctx context.Context, client *clientv3.Client, _, id string) error {
			_, err := client.Delete(ctx, prefix+"/id/"+id)
			return err
		}},
		{"its record is overwritten", func(ctx context.Context, client *clientv3.Client, _, id string) error {
			_, err := client.Put(ctx, prefix+"/id/"+id, "mine!")
			return err
		}},
		{"the record of its node is deleted", func(ctx context.Context, client *clientv3.Client, node, _ string) error {
			nodes, err := client.Get(ctx, prefix+"/node/", clientv3.WithPrefix())
			if err != nil {
				return err
			}
			for _, kv := range nodes.Kvs {
				if strings.Contains(string(kv.Value), node) {
					_, err = client.Delete(ctx, string(kv.Key))
				}
			}
			return err
		}},
		{"everything is deleted", func(ctx context.Context, client *clientv3.Client, _, _ string) error {
			_, err := client.Delete(ctx, prefix+"/", clientv3.WithPrefix())
			return err
		}},
	} {
		harms = append(harms, highlandertest.Fault{Name: harm.name, Do: func(t *testing.T, node highlander.Cluster, id string) func() {
			must(t, harm.do(t.Context(), admin(t, server), node.Node(), id))
			return func() {}
		}})
	}
	return harms
}

func open(t testing.TB, url string, opts ...store.Option) *store.Cluster {
	t.Helper()
	c, err := etcd.Open(url, append([]store.Option{store.WithLogger(suite.Logger())}, opts...)...)
	must(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func acquire(t testing.TB, c highlander.Cluster, id string) highlander.Lease {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	l, err := c.Acquire(ctx, id, highlander.AcquireOptions{})
	must(t, err)
	return l
}
