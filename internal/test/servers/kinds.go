package servers

import (
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

// Kinds are the kinds of server that a cluster can use.
var Kinds = []string{"etcd", "kubernetes", "mysql", "nats", "postgres", "redis"}

// StartKind runs a server of one of [Kinds] until the test ends, and returns its cluster URL.
func StartKind(t *testing.T, kind string) (url string) {
	t.Helper()
	var server interface {
		URL() string
		Close() error
	}
	var err error
	switch kind {
	case "etcd":
		server, err = StartEtcd(1)
	case "kubernetes":
		Need(t, "kube-apiserver")
		server, err = StartKubernetes()
	case "mysql":
		Need(t, MySQLProgram())
		server, err = StartMySQL()
	case "nats":
		server, err = startNATS(t)
	case "postgres":
		Need(t, "postgres")
		server, err = StartPostgres()
	case "redis":
		Need(t, "redis-server")
		server, err = StartRedis()
	default:
		t.Fatalf("the kind of server is %q, want one of %q", kind, Kinds)
	}
	suite.Must(t, err)
	t.Cleanup(func() { suite.Must(t, server.Close()) })
	return server.URL()
}

type natsServer struct {
	*Process
	addr string
}

func (s natsServer) URL() string { return "nats://" + s.addr }

// startNATS builds the server that the tests of package nats use as a library. It needs the workspace.
func startNATS(t *testing.T) (natsServer, error) {
	binary := filepath.Join(t.TempDir(), "nats-server")
	build := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", binary, "github.com/nats-io/nats-server/v2")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", build, err, output)
	}

	addr := FreeAddr()
	host, port, err := net.SplitHostPort(addr)
	suite.Must(t, err)
	command := func(p *Process) (*exec.Cmd, error) {
		return exec.Command(binary, "--jetstream", "--store_dir", p.File("data"), "--addr", host, "--port", port), nil
	}
	ready := func(p *Process) bool { return strings.Contains(p.LogTail(4000), "Server is ready") }
	process, err := Start("nats", command, ready)
	return natsServer{process, addr}, err
}
