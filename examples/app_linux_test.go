package examples

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

// The service of docs/go/trees.md does what that page says of it.
func TestAppHandsItsWorkerAndJobOver(t *testing.T) {
	servers.Need(t, "postgres")
	t.Parallel()
	binary := buildApp(t)
	server, err := servers.StartPostgres()
	must(t, err)
	t.Cleanup(func() { must(t, server.Close()) })
	cluster, err := highlander.Open(t.Context(), server.URL())
	must(t, err)
	t.Cleanup(func() { must(t, cluster.Close()) })

	runtime.LockOSThread() // the replicas end with the thread that starts them
	first := startApp(t, binary, server.URL())
	first.awaitLine(t, "sending mail")
	second := startApp(t, binary, server.URL())
	first.awaitPage(t, "/metrics", `highlander_running\{id="mailer"\} 1`)
	second.awaitPage(t, "/metrics", `highlander_running\{id="mailer"\} 0`)

	first.stop(t)
	second.awaitLine(t, "sending mail")
	eventually(t, func() error { return cron.NewClient(cluster).Trigger(t.Context(), "report") })
	second.awaitLine(t, "writing the report for")
	second.stop(t)
}

// Only a real program has a default state folder. The second start has another executable, as a new release may.
func TestAppKeepsAPauseAcrossARestartWithoutAServer(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	binary, addr, home := buildApp(t), servers.FreeAddr(), "XDG_STATE_HOME="+t.TempDir()
	runtime.LockOSThread() // the replicas end with the thread that starts them
	withReplica := func(binary string, request func(*cron.Client) error) {
		a := startApp(t, binary, "gossip://"+addr+"?expect=1", home)
		operator, err := highlander.Open(t.Context(), "gossip://"+servers.FreeAddr()+"?expect=2&join="+addr)
		must(t, err)
		eventually(t, func() error { return request(cron.NewClient(operator)) })
		must(t, operator.Close())
		a.end(t, syscall.SIGKILL)
	}

	withReplica(binary, func(c *cron.Client) error { return c.Pause(t.Context(), "report") })
	must(t, os.Rename(binary, binary+"-2"))
	withReplica(binary+"-2", func(c *cron.Client) error {
		status, err := c.Status(t.Context(), "report")
		if err == nil && !status.Paused {
			t.Error("the restart has resumed the job")
		}
		return err
	})
}

func buildApp(t *testing.T) (binary string) {
	t.Helper()
	binary = filepath.Join(t.TempDir(), "app")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", binary, "./app").CombinedOutput(); err != nil {
		t.Fatalf("build the example: %v\n%s", err, out)
	}
	return binary
}

// app is a replica of the example of that name.
type app struct {
	*process
	addr  string
	lines chan string
}

// startApp returns when the replica passes its probes.
func startApp(t *testing.T, binary, clusterURL string, env ...string) *app {
	t.Helper()
	a := &app{addr: servers.FreeAddr(), lines: make(chan string, 1000)}
	a.process = start(t, func(line string) { a.lines <- line }, "HIGHLANDER_CLUSTER="+clusterURL, "env", append(env, binary, "-addr", a.addr)...)
	a.awaitPage(t, "/readyz", "")
	a.awaitPage(t, "/healthz", "")
	return a
}

func (a *app) awaitPage(t *testing.T, path, pattern string) {
	t.Helper()
	eventually(t, func() error { return get("http://"+a.addr+path, http.StatusOK, pattern) })
}

func (a *app) awaitLine(t *testing.T, prefix string) {
	t.Helper()
	giveUp := time.After(patience)
	for {
		select {
		case line := <-a.lines:
			if strings.HasPrefix(line, prefix) {
				return
			}
		case <-giveUp:
			t.Fatalf("the replica has not printed %q", prefix)
		}
	}
}

func (a *app) stop(t *testing.T) {
	t.Helper()
	if code := a.end(t, syscall.SIGTERM); code != 0 {
		t.Errorf("the exit code after SIGTERM is %d", code)
	}
}
