package mysql_test

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/servers"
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
	for _, params := range []string{"ca-file=" + cert, "ssl-mode=VERIFY_IDENTITY&ca-file=" + cert, "ssl-mode=REQUIRED", "tls=skip-verify", "tls=preferred"} {
		v := watch(t, openStore(t, url+params))
		v.put("id/a", params)
		v.watching.Stop()
	}

	admin(t, server, "alter user app require x509")
	wantError(t, watchError(t, openStore(t, url+"ca-file="+cert)), "whether the account requires TLS")
	watch(t, openStore(t, server.DSN()+"?ca-file="+cert+"&cert-file="+cert+"&key-file="+key)).put("id/a", "with a client certificate")
}
