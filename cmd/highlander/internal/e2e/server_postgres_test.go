//go:build unix

package e2e

import (
	"crypto/rand"
	"strings"
	"syscall"
	"testing"

	"highlander/internal/test/servers"
)

func init() { serverKinds["postgres"] = startPostgres }

func startPostgres(t *testing.T) *testServer {
	t.Helper()
	servers.Need(t, "postgres")
	s, err := servers.StartPostgres()
	must(t, err)
	return &testServer{
		serverProcess: s,
		url:           s.URL(),
		other:         func(t *testing.T) string { return s.URL() + "&schema=" + strings.ToLower(rand.Text()) },
		hears:         true,
	}
}

// Neither the password that works nor one that does not.
func TestPasswordsAreShownNowhere(t *testing.T) {
	t.Parallel()
	s := startPostgres(t)
	t.Cleanup(func() { must(t, s.Close()) })
	wrong := strings.Replace(s.url, ":"+servers.PostgresPassword+"@", ":s3cret@", 1)
	refused := startNode(t, wrong, forever, "--log-level", "debug")
	refused.stderr.next("level=WARN", "password authentication failed")
	failed := start(t, "status", "--cluster", wrong)
	failed.exits(1)
	good := startNode(t, s.url, forever, "--log-level", "debug")
	good.stdout.next("hello runs on")
	table, asJSON := start(t, "status", "--cluster", s.url), start(t, "status", "--json", "--cluster", s.url)
	table.exits(0)
	asJSON.exits(0)
	for _, p := range []*process{refused, good} {
		p.signal(syscall.SIGTERM)
		<-p.ended
	}
	for _, p := range []*process{refused, failed, good, table, asJSON} {
		said := p.stdout.all() + p.stderr.all()
		if strings.Contains(said, "s3cret") || strings.Contains(said, servers.PostgresPassword) {
			t.Errorf("%q tells the password", p.cmd.Args[1])
		}
	}
}
