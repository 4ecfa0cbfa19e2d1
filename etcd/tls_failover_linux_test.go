package etcd_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"highlander/internal/test/endpoint"
	"highlander/internal/test/servers"
	"highlander/store"
	"highlander/store/storetest"
)

// Only one member at a time can be reached with TLS, so the node has to change to the second.
func TestFailOverWithACertificateForEachHost(t *testing.T) {
	t.Parallel()
	server := startServer(t, 3)
	hosts, caFile := endpoint.NewHosts(t, servers.FreeAddr(), servers.FreeAddr(), servers.FreeAddr())
	var names []string
	for _, h := range hosts {
		names = append(names, h.NamedAddr)
	}
	s := openStore(t, "etcds://"+strings.Join(names, ",")+"/jobs?ca-file="+caFile)
	defer func() { must(t, s.Close()) }()

	for i, member := range server.Members[:2] {
		must(t, member.ServeTLSToAll(hosts[i].Addr, hosts[i].CertFile, hosts[i].KeyFile))
		if i > 0 {
			must(t, server.Members[i-1].Crash())
		}
		w, key := storetest.Watch(t, s), fmt.Sprint("id/", i)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		for s.Swap(ctx, store.Record{Key: key, Value: "1"}) != nil { // the members may be electing a leader
			must(t, ctx.Err())
		}
		cancel()
		awaitKey(w, key)
		w.Stop()
	}
}
