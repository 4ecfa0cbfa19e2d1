//go:build unix

package e2e

import (
	"crypto/rand"
	"strings"
	"testing"

	"highlander/internal/test/servers"
)

func init() { serverKinds["mysql"] = startMySQL }

func startMySQL(t *testing.T) *testServer {
	t.Helper()
	servers.Need(t, servers.MySQLProgram())
	s, err := servers.StartMySQL()
	must(t, err)
	return &testServer{
		serverProcess: s,
		url:           s.URL(),
		// The command and its guard take the driver's DSN too.
		other: func(*testing.T) string { return s.DSN() + "?table=" + strings.ToLower(rand.Text()) },
	}
}
