package mysql_test

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"database/sql"
	"encoding/pem"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	mysqldriver "github.com/go-sql-driver/mysql"

	"highlander/internal/connect/smallfile"
	"highlander/internal/test/servers"
	"highlander/store"
	"highlander/store/storetest"
)

// writeCertificate writes a self-signed certificate for an IP address, and its key.
func writeCertificate(t *testing.T, certFile, keyFile string, ip net.IP) {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: ip.String()},
		IPAddresses:           []net.IP{ip},
		NotBefore:             time.Now().Add(-time.Hour),
		NotAfter:              time.Now().Add(time.Hour),
		IsCA:                  true,
		BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	must(t, os.WriteFile(certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	must(t, os.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}), 0o600))
}

func TestTLS(t *testing.T) {
	t.Parallel()
	servers.Need(t, servers.MySQLProgram())
	dir := t.TempDir()
	cert, key := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	writeCertificate(t, cert, key, net.IPv4(192, 0, 2, 1))
	server := startServer(t, "--ssl-ca="+cert, "--ssl-cert="+cert, "--ssl-key="+key, "--require-secure-transport=ON")
	url := server.URL() + "?"

	if err := watchError(t, openStore(t, url)); !strings.Contains(strings.ToUpper(err.Error()), "TLS") {
		t.Errorf("the error %q does not mention TLS", err)
	}
	wantError(t, watchError(t, openStore(t, url+"ca-file="+cert)), "certificate is valid for 192.0.2.1", "ssl-mode=VERIFY_CA")

	anyHost := watch(t, openStore(t, url+"ssl-mode=VERIFY_CA&ca-file="+cert))
	anyHost.put("id/a", "with the certificate of another host")
	anyHost.watching.Stop()
	otherAuthority, _, err := servers.WriteSelfSigned(t.TempDir(), "192.0.2.1")
	must(t, err)
	wantError(t, watchError(t, openStore(t, url+"ssl-mode=VERIFY_CA&ca-file="+otherAuthority)), "unknown authority", "ca-file")

	host, _, _ := net.SplitHostPort(server.Addr)
	writeCertificate(t, cert, key, net.ParseIP(host))
	must(t, server.Restart())
	wantError(t, watchError(t, openStore(t, url+"tls=true")), "certificate", "ca-file")
	wantError(t, watchError(t, openStore(t, url+"ca-file="+otherAuthority)), "unknown authority", "ca-file")
	for _, params := range []string{"ca-file=" + cert, "ssl-mode=VERIFY_IDENTITY&ca-file=" + cert, "ssl-mode=REQUIRED", "tls=skip-verify", "tls=preferred"} {
		v := watch(t, openStore(t, url+params))
		v.put("id/a", params)
		v.watching.Stop()
	}

	admin(t, server, "alter user app require x509")
	wantError(t, watchError(t, openStore(t, url+"ca-file="+cert)), "whether the account requires TLS")
	watch(t, openStore(t, server.DSN()+"?ca-file="+cert+"&cert-file="+cert+"&key-file="+key)).put("id/a", "with a client certificate")

	trusted := smallfile.TLS{CA: cert, Cert: cert, Key: key}
	for _, test := range []struct {
		name       string
		files      smallfile.TLS
		serverName string
		refusal    string
	}{
		{name: "a client certificate", files: trusted},
		{name: "no client certificate", files: smallfile.TLS{CA: cert}, refusal: "Access denied"},
		{name: "a wrong authority", files: smallfile.TLS{CA: otherAuthority, Cert: cert, Key: key}, refusal: "unknown authority"},
		{name: "a wrong name", files: trusted, serverName: "db.invalid", refusal: "wanted to match db.invalid"},
	} {
		for constructor, open := range map[string]func(*testing.T, *servers.MySQL, *tls.Config) store.Store{"Open": registeredTLSStore, "New": poolTLSStore} {
			t.Run(constructor+"/"+test.name, func(t *testing.T) {
				config := &tls.Config{ServerName: test.serverName}
				must(t, test.files.Apply(config))
				if s := open(t, server, config); test.refusal == "" {
					storetest.First(t, s)
				} else {
					wantError(t, watchError(t, s), test.refusal)
				}
			})
		}
	}
}

// registeredTLSStore returns the store of a URL that names a configuration of the program.
func registeredTLSStore(t *testing.T, server *servers.MySQL, config *tls.Config) store.Store {
	name := t.Name() // it contains slashes, which the driver allows if they are escaped
	must(t, mysqldriver.RegisterTLSConfig(name, config))
	t.Cleanup(func() { mysqldriver.DeregisterTLSConfig(name) })
	return openStore(t, server.URL()+"?tls="+url.QueryEscape(name))
}

// poolTLSStore returns a store on a pool that the program has configured for TLS.
func poolTLSStore(t *testing.T, server *servers.MySQL, config *tls.Config) store.Store {
	settings, err := mysqldriver.ParseDSN(server.DSN())
	must(t, err)
	settings.TLS = config
	connector, err := mysqldriver.NewConnector(settings)
	must(t, err)
	db := sql.OpenDB(connector)
	t.Cleanup(func() { must(t, db.Close()) })
	return poolStore(t, db, "")
}
