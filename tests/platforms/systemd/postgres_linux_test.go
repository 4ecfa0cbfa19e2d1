package systemd

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"highlander/internal/test/manual"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

// workerURL is the URL that the systemd guide gives to workers.
const workerURL = "postgres://highlander@db.internal/highlander?password-file=/etc/highlander/db.password"

// startPostgres runs a PostgreSQL with the roles and databases of the manual until the test ends. The
// hosts have a network of their own, so they reach the server through a socket in /shared.
func startPostgres(t *testing.T, dir string) {
	servers.Need(t, "postgres")
	servers.Need(t, "psql")
	server, err := servers.StartPostgres()
	suite.Must(t, err)
	t.Cleanup(func() { suite.Must(t, server.Close()) })

	_, port, err := net.SplitHostPort(server.Addr)
	suite.Must(t, err)
	socket := filepath.Join(dir, "shared", ".s.PGSQL.5432")
	suite.Must(t, os.Link(server.File(".s.PGSQL."+port), socket))
	t.Cleanup(func() { suite.Must(t, os.Remove(socket)) })

	script := filepath.Join(t.TempDir(), "roles.sql")
	statements := manual.Block(t, "clusters/postgres.md", "create role") + manual.Block(t, "guides/systemd.md", "create role")
	suite.Must(t, os.WriteFile(script, []byte(statements), 0o600))
	_, err = execute("psql", "--no-psqlrc", "--set", "ON_ERROR_STOP=1", "--file", script, server.AdminURL())
	suite.Must(t, err)
}

var serverOfManual = regexp.MustCompile(`@db\.internal(/\w+)\?`)

// throughSocket points the URLs of the manual at the server of startPostgres.
func throughSocket(text string) string {
	return serverOfManual.ReplaceAllString(text, "@${1}?host=/shared&")
}
