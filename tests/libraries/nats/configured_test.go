//go:build unix

package nats_test

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	client "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"highlander"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/nats"
	"highlander/store"
)

const (
	// configEnv makes this program a NATS server, with the configuration file that it names.
	configEnv = "HIGHLANDER_TEST_NATS_CONFIG"

	// programEnv names a nats-server of another version, for the tests that use startConfigured.
	programEnv = "HIGHLANDER_TEST_NATS_PROGRAM"
)

// withJetStream is the line of a configuration that enables JetStream.
const withJetStream = "jetstream { store_dir: data }"

func serveConfig(file string) error {
	o, err := server.ProcessConfigFile(file)
	if err != nil {
		return err
	}
	s, err := server.NewServer(o)
	if err != nil {
		return err
	}
	s.ConfigureLogger()
	s.Start()
	s.WaitForShutdown()
	return nil
}

// startConfigured starts a server at addr with the lines of a configuration file.
func startConfigured(t *testing.T, addr string, config ...string) *natsServer {
	t.Helper()
	suite.NeedCI(t)
	p, err := servers.Start("nats", func(p *servers.Process) (*exec.Cmd, error) {
		self, err := os.Executable()
		if err != nil {
			return nil, err
		}
		file := p.File("nats.conf")
		cmd := exec.Command(cmp.Or(os.Getenv(programEnv), self), "-c", file)
		cmd.Dir, cmd.Env = p.File(""), append(os.Environ(), configEnv+"="+file)
		return cmd, os.WriteFile(file, []byte("listen: "+addr+"\n"+strings.Join(config, "\n")+"\n"), 0o600)
	}, func(p *servers.Process) bool { return strings.Contains(p.LogTail(1<<20), "Server is ready") })
	must(t, err)
	t.Cleanup(func() { must(t, p.Close()) })
	return &natsServer{Process: p, addr: addr}
}

// startCluster starts three servers, whose names are their addresses.
func startCluster(t *testing.T) (cluster []*natsServer) {
	t.Helper()
	routes := []string{servers.FreeAddr(), servers.FreeAddr(), servers.FreeAddr()}
	for _, route := range routes {
		addr := servers.FreeAddr()
		cluster = append(cluster, startConfigured(t, addr, withJetStream,
			fmt.Sprintf("server_name: %q", addr),
			`lame_duck_grace_period: "100ms"`,
			fmt.Sprintf(`cluster { name: test, listen: %s, routes: ["nats://%s"] }`, route, strings.Join(routes, `", "nats://`))))
	}
	return cluster
}

// connect returns a client for the test's own requests.
func connect(t *testing.T, addr string) jetstream.JetStream {
	t.Helper()
	conn, err := client.Connect("nats://"+addr, client.Timeout(patience))
	must(t, err)
	t.Cleanup(conn.Close)
	js, err := jetstream.New(conn, jetstream.WithDefaultTimeout(patience))
	must(t, err)
	return js
}

func openNode(t *testing.T, url string, opts ...store.Option) *store.Cluster {
	t.Helper()
	c, err := nats.Open(url, append([]store.Option{store.WithLogger(suite.Logger())}, opts...)...)
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func acquire(t *testing.T, c *store.Cluster, id string) highlander.Lease {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	lease, err := c.Acquire(ctx, id, highlander.AcquireOptions{})
	must(t, err)
	return lease
}

// await polls for something of which there is no notification.
func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(2 * patience); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}
