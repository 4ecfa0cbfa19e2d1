package servers

import (
	"net"
	"os/exec"
	"path/filepath"
	"testing"

	"highlander/internal/test/suite"
)

// NATS is a nats-server with JetStream.
type NATS struct {
	*Process
	Addr string // host:port
}

// StartNATS starts a server, with more arguments if there are any. It builds the server that the tests
// of package nats use as a library, so it needs the workspace.
func StartNATS(t *testing.T, args ...string) (*NATS, error) {
	suite.Must(t, checkMayBuild())
	binary := filepath.Join(t.TempDir(), "nats-server")
	build := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", binary, "github.com/nats-io/nats-server/v2")
	build.Env = append(build.Environ(), withoutCgo)
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", build, err, output)
	}

	addr := FreeAddr()
	host, port, err := net.SplitHostPort(addr)
	suite.Must(t, err)
	command := func(p *Process) (*exec.Cmd, error) {
		return exec.Command(binary, append([]string{"--jetstream", "--store_dir", p.File("data"), "--addr", host, "--port", port}, args...)...), nil
	}
	process, err := Start("nats", command, logSays("Server is ready"))
	if err != nil {
		return nil, err
	}
	return &NATS{process, addr}, nil
}

// URL returns the cluster URL that package highlander/nats opens.
func (s *NATS) URL() string { return "nats://" + s.Addr }
