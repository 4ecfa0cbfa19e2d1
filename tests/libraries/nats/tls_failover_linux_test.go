package nats_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"highlander/internal/test/endpoint"
	"highlander/internal/test/servers"
	"highlander/store"
	"highlander/store/storetest"
)

// The servers advertise addresses, and each has a certificate for its own name and address.
func TestFailOverWithACertificateForEachHost(t *testing.T) {
	t.Parallel()
	hosts, caFile := endpoint.NewHosts(t, servers.FreeAddr(), servers.FreeAddr(), servers.FreeAddr())
	routes := []string{servers.FreeAddr(), servers.FreeAddr(), servers.FreeAddr()}
	var cluster []*natsServer
	for i, h := range hosts {
		cluster = append(cluster, startConfigured(t, h.Addr, withJetStream, fmt.Sprintf("server_name: %q", h.Addr),
			fmt.Sprintf("tls { cert_file: %q, key_file: %q, timeout: 60 }", h.CertFile, h.KeyFile),
			fmt.Sprintf(`cluster { name: test, listen: %s, routes: ["nats://%s"] }`, routes[i], strings.Join(routes, `", "nats://`))))
	}

	lists := map[string]string{"all": hosts[0].NamedAddr + "," + hosts[1].NamedAddr + "," + hosts[2].NamedAddr}
	if !strings.HasPrefix(server.VERSION, "2.11.") { // with TLS, the URL must list every host of NATS 2.11
		lists["first"] = hosts[0].NamedAddr
	}
	stores := map[string]store.Store{}
	for name, list := range lists {
		stores[name] = openStore(t, "tls://"+list+"/leases?replicas=3&ca-file="+caFile)
		defer func() { must(t, stores[name].Close()) }()
		storetest.First(t, stores[name])
	}

	must(t, cluster[0].Crash())
	for name, s := range stores {
		await(t, "a node that names "+name+" of the hosts writes again", func() bool {
			storetest.First(t, s)
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			return s.Swap(ctx, store.Record{Key: "id/" + name, Value: "1"}) == nil
		})
	}
}
