package redis_test

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"highlander/internal/test/endpoint"
	"highlander/internal/test/servers"
	"highlander/store"
	"highlander/store/storetest"
)

// tlsSettings returns the settings with which a server has only TLS, as lines of a configuration file.
func tlsSettings(h endpoint.Host, caFile string) []string {
	ip, port, _ := net.SplitHostPort(h.Addr)
	return []string{
		"bind " + ip, "port 0", "tls-port " + port, "tls-cert-file " + h.CertFile, "tls-key-file " + h.KeyFile,
		"tls-ca-cert-file " + caFile, "tls-auth-clients no", "tls-replication yes", "tls-cluster yes",
	}
}

// tlsHosts starts servers and Sentinels that have only TLS, each on the next of its hosts.
type tlsHosts struct {
	hosts   []endpoint.Host
	caFile  string
	started int
}

func newTLSHosts(t *testing.T, count int) *tlsHosts {
	var addrs []string
	for range count {
		addrs = append(addrs, servers.FreeRedisAddr())
	}
	hosts, caFile := endpoint.NewHosts(t, addrs...)
	return &tlsHosts{hosts: hosts, caFile: caFile}
}

func (h *tlsHosts) next() endpoint.Host {
	h.started++
	return h.hosts[h.started-1]
}

func (h *tlsHosts) startServer(t *testing.T, args ...string) redisServer {
	host := h.next()
	s := startServer(t, append(args, strings.Fields("--"+strings.Join(tlsSettings(host, h.caFile), " --"))...)...)
	s.Addr = host.Addr
	return s
}

func (h *tlsHosts) startSentinel(t *testing.T, config ...string) redisServer {
	host := h.next()
	s, err := servers.StartRedisSentinelAt(host.Addr, append(config, tlsSettings(host, h.caFile)...)...)
	must(t, err)
	t.Cleanup(func() { must(t, s.Close()) })
	return redisServer{s}
}

// opener opens a node whose URL has the names of some hosts.
func (h *tlsHosts) opener(scheme, path string, hosts ...int) opener {
	var names []string
	for _, i := range hosts {
		names = append(names, h.hosts[i].NamedAddr)
	}
	return byURL(patient(fmt.Sprintf("%s://app:secret@%s%s?ca-file=%s", scheme, strings.Join(names, ","), path, h.caFile)))
}

// The servers announce addresses, and each has a certificate for its own name and address.
func TestFailOverWithACertificateForEachHost(t *testing.T) {
	t.Parallel()
	t.Run("Sentinel", func(t *testing.T) {
		t.Parallel()
		h := newTLSHosts(t, 5)
		d := startSentinelsWith(t, h.startServer, h.startSentinel)
		d.checkFailOver(t, []opener{h.opener("rediss+sentinel", "/main", 2, 3, 4), h.opener("rediss", "", 2)}, func() {
			must(t, d.primary.Crash())
			for _, s := range d.others {
				s.do(t, "SENTINEL", "SET", "main", "down-after-milliseconds", 1000)
			}
		})
	})
	t.Run("Redis Cluster", func(t *testing.T) {
		t.Parallel()
		h := newTLSHosts(t, 4)
		d := startRedisClusterWith(t, h.startServer)
		d.checkFailOver(t, []opener{h.opener("rediss+cluster", "", 0, 1), h.opener("rediss", "", 0)}, func() {
			d.replica.do(t, "CLUSTER", "FAILOVER", "FORCE")
		})
	})
}

func TestAnnouncedServerMustNameItsAddressOrAHostOfTheURL(t *testing.T) {
	t.Parallel()
	h := newTLSHosts(t, 3)
	other := h.hosts[2]
	h.hosts[0].CertFile, h.hosts[0].KeyFile = other.CertFile, other.KeyFile
	primary := h.startServer(t)
	h.startSentinel(t, monitor("main", primary))

	url := "rediss+sentinel://app:secret@%s/main?ca-file=" + h.caFile
	checkErrors(t, map[string]string{fmt.Sprintf(url, h.hosts[1].NamedAddr): "must name the host of " + primary.addr() + ", or a host of the URL"})
	handOver(t, fmt.Sprintf(url, h.hosts[1].NamedAddr+","+other.NamedAddr))
}

// The node's last error goes into its messages, so the error of a write must not hide the cause.
func TestWriteNamesTheCertificateThatKeepsTheWatchFromTheNewPrimary(t *testing.T) {
	t.Parallel()
	h := newTLSHosts(t, 4)
	h.hosts[1].CertFile, h.hosts[1].KeyFile = h.hosts[3].CertFile, h.hosts[3].KeyFile
	primary, foreign := h.startServer(t), h.startServer(t)
	sentinel := h.startSentinel(t, monitor("main", primary))
	s := openStore(t, fmt.Sprintf("rediss+sentinel://app:secret@%s/main?ca-file=%s", h.hosts[2].NamedAddr, h.caFile))
	t.Cleanup(func() { must(t, s.Close()) })
	storetest.First(t, s)

	must(t, primary.Crash())
	sentinel.do(t, "SENTINEL", "REMOVE", "main")
	sentinel.do(t, "SENTINEL", "MONITOR", "main", hostOf(foreign), portOf(foreign), 2)
	namesCertificate := func(err error) bool { return err != nil && strings.Contains(err.Error(), "x509") }
	await(t, "Watch refuses the certificate", func() bool { return namesCertificate(s.Watch(t.Context(), func(store.Changes) {})) })
	if err := s.Swap(t.Context(), store.Record{Key: "a", Value: "1"}); !namesCertificate(err) {
		t.Errorf("Swap returns %v, want the error of the certificate", err)
	}
}
