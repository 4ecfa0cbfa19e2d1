package mysql_test

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/store/storetest"
)

func TestNativePasswordIsAnErrorInFIPSMode(t *testing.T) {
	t.Parallel()
	suite.InFIPSMode(t, func() {
		dir := t.TempDir()
		cert, key, password := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"), filepath.Join(dir, "password")
		writeCertificate(t, cert, key, net.IPv4(192, 0, 2, 1))
		must(t, os.WriteFile(password, []byte("secret"), 0o600))
		server := startServer(t, "--ssl-cert="+cert, "--ssl-key="+key)
		admin(t, server, "CREATE USER open", "GRANT ALL ON *.* TO open")
		withoutPassword := "mysql://open@" + server.Addr + "/app"
		storetest.First(t, openStore(t, withoutPassword))

		if !servers.IsMariaDB() && !servers.IsMySQL5() { // the default is caching_sha2_password
			wantError(t, watchError(t, openStore(t, server.URL()+"?tls=false")), "FIPS", "with TLS")
			storetest.First(t, openStore(t, server.URL()))
			return
		}
		for _, url := range []string{server.URL(), server.URL() + "?tls=false", server.URL() + "?tls=skip-verify", withoutPassword + "?password-file=" + password} {
			err := watchError(t, openStore(t, url))
			wantError(t, err, "FIPS", "caching_sha2_password")
			if strings.Contains(err.Error(), "check cert-file") {
				t.Errorf("the error blames the certificate: %v", err)
			}
		}
	})
}
