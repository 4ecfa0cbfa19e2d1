package servers

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
)

// Etcd is an etcd cluster. Its methods may not be called concurrently.
type Etcd struct{ Members []*EtcdMember }

// EtcdMember is a member of an Etcd.
type EtcdMember struct {
	*Process
	Addr string // host:port, for clients
	peer string // URL for other members

	moreURLs []string // on which it also listens for clients
	moreArgs []string
}

// StartEtcd starts a cluster, with more arguments if there are any, and returns when it has a
// leader. Nothing has to be installed: Go builds the server, which is a tool of module
// highlander/examples. What is written survives a crash of the server, but not one of the machine,
// unless there is "--unsafe-no-fsync=false".
//
// If HIGHLANDER_TEST_RELEASE names a release of etcd, the server is the etcd in PATH instead.
func StartEtcd(members int, args ...string) (*Etcd, error) {
	if wantedRelease("etcd") != "" {
		return StartEtcdProgram("etcd", members, args...)
	}
	program, err := buildEtcd()
	if err != nil {
		return nil, fmt.Errorf("build etcd: %w", err)
	}
	return StartEtcdProgram(program, members, append([]string{"--unsafe-no-fsync"}, args...)...)
}

// withoutCgo keeps a test under the race detector, which needs cgo, from compiling a server a second time.
const withoutCgo = "CGO_ENABLED=0"

// buildEtcd returns the path of the workspace's etcd. It runs once, because parallel go commands would
// each compile the same packages.
var buildEtcd = sync.OnceValues(func() (string, error) {
	if err := checkMayBuild(); err != nil {
		return "", err
	}
	build := exec.Command("go", "tool", "-n", "go.etcd.io/etcd/server/v3")
	build.Env = append(build.Environ(), withoutCgo, "GOWORK=auto") // even if the test runs without the workspace
	program, err := build.Output()
	return strings.TrimSpace(string(program)), err
})

// StartEtcdProgram is StartEtcd for an installed program, such as an older version.
func StartEtcdProgram(program string, members int, args ...string) (*Etcd, error) {
	var err error
	s := &Etcd{}
	var all []string // NAME=URL of each member
	for i := range members {
		m := &EtcdMember{Addr: FreeAddr(), peer: "http://" + FreeAddr()}
		m.Process, err = newProcess("etcd", func(*Process) (*exec.Cmd, error) {
			cmd := m.command(program, fmt.Sprint("m", i), strings.Join(all, ","))
			cmd.Args = slices.Concat(cmd.Args, args, m.moreArgs)
			return cmd, nil
		}, m.isReady)
		if err != nil {
			return nil, errors.Join(err, s.Close())
		}
		s.Members = append(s.Members, m)
		all = append(all, fmt.Sprintf("m%d=%s", i, m.peer))
	}
	if err := s.Start(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (m *EtcdMember) command(program, name, all string) *exec.Cmd {
	client := "http://" + m.Addr
	return exec.Command(program, "--name="+name, "--data-dir="+m.File("data"), "--initial-cluster="+all, "--log-level=error",
		"--listen-client-urls="+strings.Join(append(m.moreURLs, client), ","), "--advertise-client-urls="+client,
		"--listen-peer-urls="+m.peer, "--initial-advertise-peer-urls="+m.peer,
		// A process that does not get to run for half a second, as on a busy machine, should
		// not cost an election.
		"--heartbeat-interval=100", "--election-timeout=1000",
		"--bcrypt-cost=4") // the passwords are the tests'
}

// ServeTLS restarts the member, so that it also listens at addr, with TLS. It demands a client
// certificate there. The files are those of [WriteSelfSigned].
func (m *EtcdMember) ServeTLS(addr, certFile, keyFile string) error {
	return m.ServeTLSToAll(addr, certFile, keyFile, "--trusted-ca-file="+certFile, "--client-cert-auth")
}

// ServeTLSToAll is ServeTLS without the demand for a client certificate, and with more arguments.
func (m *EtcdMember) ServeTLSToAll(addr, certFile, keyFile string, args ...string) error {
	m.moreURLs = []string{"https://" + addr}
	m.moreArgs = append(args, "--cert-file="+certFile, "--key-file="+keyFile)
	return m.Restart()
}

// isReady reports whether the member has found the leader.
func (m *EtcdMember) isReady(*Process) bool { return isOK("http://" + m.Addr + "/health") }

// each does something to all members at once: none is ready without others.
func (s *Etcd) each(do func(*EtcdMember) error) error {
	errs := make([]error, len(s.Members))
	var done sync.WaitGroup
	for i, m := range s.Members {
		done.Go(func() { errs[i] = do(m) })
	}
	done.Wait()
	return errors.Join(errs...)
}

// Start starts all members, none of which may run, with the data that they have, and returns
// when there is a leader.
func (s *Etcd) Start() error { return s.each((*EtcdMember).Start) }

// Crash kills all members. What they have acknowledged is in their files.
func (s *Etcd) Crash() error { return s.each((*EtcdMember).Crash) }

// Restart crashes all members and starts them again.
func (s *Etcd) Restart() error { return errors.Join(s.Crash(), s.Start()) }

// Freeze stops all members: connections stay open, and nothing is answered until Thaw.
func (s *Etcd) Freeze() error { return s.each((*EtcdMember).Freeze) }

// Thaw ends Freeze.
func (s *Etcd) Thaw() error { return s.each((*EtcdMember).Thaw) }

// Close kills the members and removes their data.
func (s *Etcd) Close() error { return s.each((*EtcdMember).Close) }

// PIDs returns the process ids of the members that run.
func (s *Etcd) PIDs() (pids []int) {
	for _, m := range s.Members {
		pids = append(pids, m.PIDs()...)
	}
	return pids
}

// Endpoints returns the addresses, host:port, at which the members listen for clients.
func (s *Etcd) Endpoints() (addrs []string) {
	for _, m := range s.Members {
		addrs = append(addrs, m.Addr)
	}
	return addrs
}

// URL returns the cluster URL that package highlander/etcd opens.
func (s *Etcd) URL() string { return "etcd://" + strings.Join(s.Endpoints(), ",") }
