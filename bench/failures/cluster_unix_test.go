//go:build unix

package failures

import (
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/servers"
)

// cluster starts the replicas of a test.
type cluster struct {
	t      *testing.T
	shared config
	redis  *servers.Redis // nil: embedded
}

// onEachCluster runs a test in an embedded cluster and on Redis.
func onEachCluster(t *testing.T, test func(*cluster)) {
	t.Parallel()
	t.Run("embedded", func(t *testing.T) {
		t.Parallel()
		test(&cluster{t: t, shared: config{Dir: t.TempDir()}})
	})
	t.Run("Redis", func(t *testing.T) { test(onRedis(t)) })
}

func onRedis(t *testing.T) *cluster {
	servers.Need(t, "redis-server")
	t.Parallel()
	server, err := servers.StartRedis("--appendfsync", "no")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	return &cluster{t: t, shared: config{Dir: t.TempDir(), URL: server.URL()}, redis: server}
}

// create creates a file that the replicas look for.
func (c *cluster) create(name string) {
	c.t.Helper()
	if err := os.WriteFile(filepath.Join(c.shared.Dir, name), nil, 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// replica is a process.
type replica struct {
	t     *testing.T
	cmd   *exec.Cmd
	input io.Closer
	log   string // path
	ended chan struct{}
}

// start starts a replica, which is killed when the test ends.
func (c *cluster) start(cfg config) *replica {
	c.t.Helper()
	must := func(err error) {
		c.t.Helper()
		if err != nil {
			c.t.Fatal(err)
		}
	}
	cfg.Dir, cfg.URL, cfg.Join = c.shared.Dir, c.shared.URL, c.shared.Join
	text, err := json.Marshal(cfg)
	must(err)
	self, err := os.Executable()
	must(err)
	log, err := os.CreateTemp(cfg.Dir, "log")
	must(err)
	defer func() { _ = log.Close() }()

	r := &replica{t: c.t, cmd: exec.CommandContext(c.t.Context(), self), log: log.Name(), ended: make(chan struct{})}
	r.cmd.Env = append(os.Environ(), replicaEnv+"="+string(text), "GORACE=atexit_sleep_ms=0")
	r.cmd.Stdout, r.cmd.Stderr = log, log
	r.input, err = r.cmd.StdinPipe()
	must(err)
	must(r.cmd.Start())
	go func() {
		defer close(r.ended)
		_ = r.cmd.Wait() // ProcessState has the result
	}()
	c.t.Cleanup(func() {
		<-r.ended
		if c.t.Failed() {
			c.t.Logf("replica %s: %v\n%s", text, r.cmd.ProcessState, r.output())
		}
	})

	if cfg.URL == "" {
		r.await("address: ")
		_, rest, _ := strings.Cut(r.output(), "address: ")
		c.shared.Join = append(c.shared.Join, strings.Fields(rest)[0])
	}
	return r
}

func (r *replica) output() string {
	text, _ := os.ReadFile(r.log) // empty after an error, which fails the test that waits
	return string(text)
}

func (r *replica) said(text string) bool { return strings.Contains(r.output(), text) }

// patience is how long a test waits for anything.
const patience = 2 * time.Minute

func await(t *testing.T, what string, happened func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !happened(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// await waits until the replica has printed text.
func (r *replica) await(text string) {
	r.t.Helper()
	await(r.t, text, func() bool { return r.said(text) })
}

// mustExit waits for the end of the replica.
func (r *replica) mustExit(code int) {
	r.t.Helper()
	select {
	case <-r.ended:
	case <-time.After(patience):
		r.t.Fatal("the replica does not exit")
	}
	if got := r.cmd.ProcessState.ExitCode(); got != code {
		r.t.Errorf("exit code is %d, want %d", got, code)
	}
}

// stop stops replicas, and fails the test if one has ended for another reason.
func stop(replicas ...*replica) {
	for _, r := range replicas {
		r.t.Helper()
		_ = r.input.Close()
		r.mustExit(0)
	}
}
