package docker

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

// commandTimeout limits each command. The longest commands compile highlander without a cache.
const commandTimeout = 20 * time.Minute

// host is one of the hosts of hosts.sh.
type host struct {
	t         *testing.T
	dir, name string
}

// startHosts starts the hosts h1, h2 and so on with hosts.sh. That script removes the hosts when its standard
// input is closed, which happens at the end of the test, or when this process dies.
func startHosts(t *testing.T, count int) []host {
	suite.NeedSoak(t)
	if out, err := exec.Command("./hosts.sh", "check").CombinedOutput(); err != nil {
		suite.Need(t, "docker", fmt.Errorf("%s (%w)", bytes.TrimSpace(out), err))
	}

	script := exec.Command("./hosts.sh", "hold", strconv.Itoa(count))
	script.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // it outlives a kill of the test's process group
	script.Stderr = os.Stderr
	input, inErr := script.StdinPipe()
	output, outErr := script.StdoutPipe()
	suite.Must(t, errors.Join(inErr, outErr, script.Start()))
	t.Cleanup(func() { suite.Must(t, errors.Join(input.Close(), script.Wait())) })

	dir, err := bufio.NewReader(output).ReadString('\n')
	suite.Must(t, err)
	hosts := make([]host, count)
	for i := range hosts {
		hosts[i] = host{t: t, dir: strings.TrimSpace(dir), name: "h" + strconv.Itoa(i+1)}
	}
	return hosts
}

// execute runs a command on this machine, and returns its standard output.
func execute(command ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.WaitDelay = time.Second
	var stderr bytes.Buffer
	cmd.Stderr = &stderr

	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%q: %w\n%s%s", command, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// shell runs a script on this machine, in the given directory.
func shell(t *testing.T, dir, script string) string {
	t.Helper()
	out, err := execute("env", "--chdir", dir, "sh", "-ec", script)
	suite.Must(t, err)
	return out
}

// await repeats a check until it returns nil, and ends the test if that takes too long.
func await(t *testing.T, check func() error) {
	t.Helper()
	for deadline := time.Now().Add(suite.Timeout); ; time.Sleep(250 * time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("timed out: %v", err)
		}
	}
}

// try runs a shell script as root, in the host's home directory.
func (h host) try(script string) (string, error) {
	return execute("./hosts.sh", "run", h.dir, h.name, "sh", "-ec", "cd\n"+script)
}

// run is like try, but fails the test if the script fails.
func (h host) run(script string) string {
	h.t.Helper()
	out, err := h.try(script)
	suite.Must(h.t, err)
	return out
}

// write replaces a file in the host's home directory.
func (h host) write(name, content string) {
	h.t.Helper()
	path := filepath.Join(h.dir, h.name, name)
	suite.Must(h.t, os.MkdirAll(filepath.Dir(path), 0o755))
	suite.Must(h.t, os.WriteFile(path+".new", []byte(content), 0o644))
	suite.Must(h.t, os.Rename(path+".new", path))
}

// control calls a verb of hosts.sh, such as "cut", for all the given hosts at once.
func control(t *testing.T, verb string, hosts ...host) {
	t.Helper()
	errs := make([]error, len(hosts))
	var calls sync.WaitGroup
	for i, h := range hosts {
		calls.Go(func() { _, errs[i] = execute("./hosts.sh", verb, h.dir, h.name) })
	}
	calls.Wait()
	suite.Must(t, errors.Join(errs...))
}

func readFile(t *testing.T, path ...string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(path...))
	suite.Must(t, err)
	return string(content)
}
