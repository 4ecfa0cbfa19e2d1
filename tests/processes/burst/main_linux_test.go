package burst

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/cgroups"
	"highlander/internal/test/suite"
)

var (
	binary = flag.String("highlander", "", "the command to test, instead of this checkout's")
	must   = suite.Must
)

func TestMain(m *testing.M) {
	flag.Parse()
	suite.AllNeedCI()
	if suite.CI && *binary == "" {
		dir, err := os.MkdirTemp("", "highlander-burst-")
		if err != nil {
			panic(err)
		}
		defer func() { _ = os.RemoveAll(dir) }()
		*binary = filepath.Join(dir, "highlander")
		build := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", *binary, "../../../cmd/highlander")
		if output, err := build.CombinedOutput(); err != nil {
			panic(fmt.Sprintf("%s: %v\n%s", build, err, output))
		}
	}
	m.Run()
}

// node is a highlander that shares a quarter of a core with its commands.
type node struct {
	*os.Process
	t       *testing.T
	logFile string
}

func startNode(t *testing.T, args ...string) *node {
	t.Helper()
	group, err := cgroups.LimitCPU(0.25)
	suite.Need(t, "cpu-limit", err)
	t.Cleanup(func() { must(t, group.Close()) })
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	must(t, err)
	defer func() { must(t, log.Close()) }()

	// The shell waits until it is in the cgroup, so that the limit applies from the start.
	cmd := exec.Command("sh", append([]string{"-c", `read line; exec "$0" "$@"`, *binary}, args...)...)
	cmd.Stdout, cmd.Stderr = log, log
	gate, err := cmd.StdinPipe()
	must(t, err)
	must(t, cmd.Start())
	n := &node{Process: cmd.Process, t: t, logFile: log.Name()}
	t.Cleanup(func() {
		_ = n.Kill() // it may have failed
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("%q has logged:\n%.8000s", args, n.warnings())
		}
	})
	must(t, group.Add(n.Pid))
	must(t, gate.Close())
	return n
}

func (n *node) log() string { return readFile(n.t, n.logFile) }

func (n *node) warnings() string {
	var warnings strings.Builder
	for line := range strings.Lines(n.log()) {
		if !strings.Contains(line, "level=INFO") {
			warnings.WriteString(line)
		}
	}
	return warnings.String()
}

func (n *node) awaitLog(text string) {
	n.t.Helper()
	await(n.t, "a log line with "+text, func() bool { return strings.Contains(n.log(), text) })
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(suite.Timeout); !done(); time.Sleep(500 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("gave up waiting for %s", what)
		}
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	must(t, err)
	return string(content)
}

func writeFile(t *testing.T, content string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}
