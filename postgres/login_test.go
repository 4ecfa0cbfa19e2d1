//go:debug x509usefallbackroots=1

package postgres_test

import (
	"crypto/x509"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"highlander/internal/test/endpoint"
	"highlander/internal/test/servers"
	"highlander/postgres"
	"highlander/store"
	"highlander/store/storetest"
)

// systemRoots replaces the authorities of this machine. Only a test that is not parallel may add one.
var systemRoots = x509.NewCertPool()

func init() { x509.SetFallbackRoots(systemRoots) }

// tlsServer is a server with a self-signed certificate, which it also accepts from clients.
type tlsServer struct {
	*servers.Postgres
	cert, key string
}

// startTLSServer starts a server with these lines in its pg_hba.conf.
func startTLSServer(t *testing.T, rules ...string) tlsServer {
	t.Helper()
	s := tlsServer{Postgres: startServer(t)}
	host, _, err := net.SplitHostPort(s.Addr)
	must(t, err)
	s.cert, s.key, err = servers.WriteSelfSigned(t.TempDir(), host)
	must(t, err)

	// The server needs a key file of its own user, so it writes the files itself.
	for name, text := range map[string]string{
		"server.crt":  readFile(t, s.cert),
		"server.key":  readFile(t, s.key),
		"pg_hba.conf": "local all postgres trust\n" + strings.Join(rules, "\n") + "\n",
	} {
		path := filepath.Join(s.File("data"), name)
		object := admin[uint32](t, s.Postgres, "select lo_from_bytea(0, $1)", []byte(text))
		admin[int](t, s.Postgres, "select lo_export($1, $2)", object, path)
		must(t, os.Chmod(path, 0o600))
	}
	adminExec(t, s.Postgres, "alter system set ssl = on")
	adminExec(t, s.Postgres, "alter system set ssl_ca_file = 'server.crt'")
	must(t, s.Restart())
	return s
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

// writeFile writes a temporary file, and returns its path as a connection string needs it.
func writeFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return filepath.ToSlash(path)
}

func TestLogins(t *testing.T) {
	server := startTLSServer(t, "hostssl all app all scram-sha-256", `hostssl all "highlander test" all cert`)
	adminExec(t, server.Postgres, `create role "highlander test" login`)
	systemRoots.AppendCertsFromPEM([]byte(readFile(t, server.cert)))
	otherCA, _, err := servers.WriteSelfSigned(t.TempDir(), "127.0.0.1")
	must(t, err)

	places := strings.NewReplacer(
		"SERVER", server.Addr,
		"ALIAS", endpoint.New(t, server.Addr).Addr, // a name that the certificate lacks
		"DOWN", servers.FreeAddr(),
		"OWNER", "highlander%20test", // the subject of the certificate
		"VERIFY", "sslmode=verify-full&sslrootcert="+server.cert,
		"IDENTITY", "sslcert="+server.cert+"&sslkey="+server.key,
	)
	tests := []struct{ name, url, refusal string }{
		{"password", "app:secret@SERVER/app?sslmode=require", ""},
		{"wrong password", "app:wrong@SERVER/app?sslmode=require", "password authentication failed"},
		{"verified server", "app:secret@SERVER/app?VERIFY", ""},
		{"wrong authority", "app:secret@SERVER/app?sslmode=verify-full&sslrootcert=" + otherCA, "unknown authority"},
		{"wrong name", "app:secret@ALIAS/app?VERIFY", "certificate is not valid for any names"},
		{"authority of the system", "app:secret@SERVER/app?sslmode=verify-ca", ""},
		{"wrong name under an authority of the system", "app:secret@ALIAS/app?sslmode=verify-ca", "certificate with sslrootcert="},
		{"client certificate", "OWNER@SERVER/app?VERIFY&IDENTITY", ""},
		{"client certificate for a second host", "OWNER@DOWN,SERVER/app?VERIFY&IDENTITY", ""},
		{"client certificate after a try without TLS", "OWNER@SERVER/app?sslmode=allow&IDENTITY", ""},
		{"no client certificate", "OWNER@SERVER/app?VERIFY", "requires a valid client certificate"},
	}
	for way, open := range map[string]func(t *testing.T, url string) store.Store{
		"Open":  func(t *testing.T, url string) store.Store { return openStore(t, url) },
		"New":   func(t *testing.T, url string) store.Store { return storeOfPool(t, url, func(*pgxpool.Config) {}) },
		"NewDB": func(t *testing.T, url string) store.Store { return newDBCluster(t, openDB(t, url), "").Store() },
	} {
		for _, test := range tests {
			t.Run(way+"/"+test.name, func(t *testing.T) {
				s := open(t, "postgres://"+places.Replace(test.url))
				if test.refusal == "" {
					storetest.First(t, s)
				} else {
					wantLine(t, watchError(t, s), test.refusal)
				}
			})
		}
	}
}

// pgx would panic at the first connection with the settings of such a pool.
func TestPoolOfNew2IsRefused(t *testing.T) {
	t.Parallel()
	pool, err := pgxpool.New2(t.Context(), sharedServer(t).URL(), pgxpool.Options{})
	must(t, err)
	t.Cleanup(pool.Close)

	_, err = postgres.New(pool, "")
	wantLine(t, err, "pgxpool.New2", "connection string to Open")

	db := stdlib.OpenDBFromPool(pool)
	t.Cleanup(func() { _ = db.Close() })
	acquire(t, newDBCluster(t, db, newSchema()), "id")
}
