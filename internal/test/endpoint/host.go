package endpoint

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"

	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

// Host is a free address with a name, and a certificate of its own for both.
type Host struct {
	Addr              string // IP:port
	NamedAddr         string // name:port; the name resolves only after [UseResolver]
	CertFile, KeyFile string
}

// NewHosts returns a host for each address, and a file with which a client trusts all their certificates.
func NewHosts(t *testing.T, addrs ...string) (hosts []Host, caFile string) {
	t.Helper()
	var bundle []byte
	for _, addr := range addrs {
		ip, port, _ := net.SplitHostPort(addr)
		name := fmt.Sprintf("db%d.test", endpoints.Add(1))
		zone.set(name, net.ParseIP(ip).To4())

		cert, key, err := servers.WriteSelfSigned(t.TempDir(), ip, name)
		suite.Must(t, err)
		pem, err := os.ReadFile(cert)
		suite.Must(t, err)
		bundle = append(bundle, pem...)
		hosts = append(hosts, Host{Addr: addr, NamedAddr: net.JoinHostPort(name, port), CertFile: cert, KeyFile: key})
	}

	caFile = filepath.Join(t.TempDir(), "ca.pem")
	suite.Must(t, os.WriteFile(caFile, bundle, 0o600))
	return hosts, caFile
}
