//go:build unix

package e2e

import (
	"crypto/rand"
	"strings"
	"syscall"
	"testing"

	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

// serverKinds start servers, or skip the test where that cannot be done.
var serverKinds = map[string]func(t *testing.T) *testServer{
	"etcd":       startEtcd,
	"kubernetes": startKubernetes,
	"mysql":      startMySQL,
	"postgres":   startPostgres,
}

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

func startEtcd(t *testing.T) *testServer {
	t.Helper()
	suite.Need(t, "a build of etcd's server", nil) // it takes minutes
	s, err := servers.StartEtcd(1)
	must(t, err)
	return &testServer{
		serverProcess: s,
		url:           s.URL() + "/jobs",
		other:         func(t *testing.T) string { return s.URL() + "/" + rand.Text() },
	}
}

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

func startKubernetes(t *testing.T) *testServer {
	t.Helper()
	servers.Need(t, "kube-apiserver")
	s, err := servers.StartKubernetes()
	must(t, err)
	return &testServer{
		serverProcess: s,
		url:           s.URL(),
		other: func(t *testing.T) string {
			namespace, err := s.NewNamespace(t.Context())
			must(t, err)
			return servers.KubernetesURL(namespace, s.Kubeconfig())
		},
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

func TestOutageOfRedisIsNotLoggedByItsClient(t *testing.T) {
	t.Parallel()
	servers.Need(t, "redis-server")
	server, err := servers.StartRedis()
	must(t, err)
	t.Cleanup(func() { must(t, server.Close()) })

	p := start(t, "run", "--id", "x", "--shutdown", "500ms", "--cluster", server.URL()+"?ttl=2s", "--", "sleep", "1000")
	p.stderr.next("command started")
	must(t, server.Crash())
	p.stderr.next("command ended")
	p.signal(syscall.SIGTERM)
	p.await(p.ended, "the node to end")
	for line := range strings.Lines(p.stderr.all()) {
		if !strings.HasPrefix(line, "time=") {
			t.Errorf("the log has the line %s", line)
		}
	}
}
