package postgres_test

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"highlander/internal/test/endpoint"
	"highlander/internal/test/servers"
	"highlander/store"
	"highlander/store/storetest"
)

// serveTLS restarts a server with the certificate of a host.
func serveTLS(t *testing.T, server *servers.Postgres, host endpoint.Host) {
	t.Helper()
	data, err := os.Stat(server.File("data"))
	must(t, err)
	for name, source := range map[string]string{"data/server.crt": host.CertFile, "data/server.key": host.KeyFile} {
		pem, err := os.ReadFile(source)
		must(t, err)
		must(t, os.WriteFile(server.File(name), pem, 0o600))
		must(t, os.Chown(server.File(name), int(data.Sys().(*syscall.Stat_t).Uid), -1))
	}
	adminExec(t, server, "alter system set ssl = on")
	must(t, server.End(syscall.SIGINT))
}

func TestFailOverWithACertificateForEachHost(t *testing.T) {
	t.Parallel()
	first, second := startServer(t), startServer(t)
	hosts, caFile := endpoint.NewHosts(t, first.Addr, second.Addr)
	serveTLS(t, first, hosts[0])
	serveTLS(t, second, hosts[1])
	must(t, os.WriteFile(second.File("data/standby.signal"), nil, 0o600))
	must(t, first.Start())
	must(t, second.Start())

	url := strings.NewReplacer(first.Addr, hosts[0].NamedAddr+","+hosts[1].NamedAddr, "disable", "verify-full&sslrootcert="+caFile).Replace(first.URL())
	s := openStore(t, url)
	w := storetest.Watch(t, s)
	must(t, first.Crash())
	adminExec(t, second, "select pg_promote()")
	w = w.Again()
	must(t, s.Swap(t.Context(), store.Record{Key: "id/a", Value: "1"}))
	if got := admin[string](t, second, "select value from highlander.records"); got != "1" {
		t.Errorf("the new primary has %q", got)
	}
	w.Stop()

	// The certificate of one host of the URL does not serve another.
	serveTLS(t, second, hosts[0])
	must(t, second.Start())
	wantLine(t, watchError(t, openStore(t, url)), "certificate is valid for")
}
