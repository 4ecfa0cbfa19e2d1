package systemd

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

// startHosts starts the hosts of hosts.sh, and returns their directory. The script removes them
// when its input ends: at the end of the test, or when this process dies.
func startHosts(t *testing.T) (dir string) {
	suite.NeedSoak(t)
	if out, err := exec.Command("./hosts.sh", "check").CombinedOutput(); err != nil {
		suite.Need(t, "systemd", fmt.Errorf("%s (%w)", bytes.TrimSpace(out), err))
	}

	script := exec.Command("./hosts.sh", "hold")
	script.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // it outlives a kill of the test's process group
	script.Stderr = os.Stderr
	input, inErr := script.StdinPipe()
	output, outErr := script.StdoutPipe()
	suite.Must(t, errors.Join(inErr, outErr, script.Start()))
	t.Cleanup(func() { suite.Must(t, errors.Join(input.Close(), script.Wait())) })

	dir, err := bufio.NewReader(output).ReadString('\n')
	suite.Must(t, err)
	return strings.TrimSpace(dir)
}

// execute runs a command on this machine, and returns both of its outputs.
func execute(command ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), suite.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%q: %w\n%s", command, err, out)
	}
	return strings.TrimSpace(string(out)), err
}

// host is one of the hosts, as one test uses it.
type host struct {
	t         *testing.T
	dir, name string
}

// try runs a shell script as root.
func (h host) try(script string) (string, error) {
	return execute("./hosts.sh", "run", h.dir, h.name, "sh", "-ec", script)
}

// run is try for a script that must succeed.
func (h host) run(script string) string {
	h.t.Helper()
	out, err := h.try(script)
	suite.Must(h.t, err)
	return out
}

// expect checks the whole output of a script.
func (h host) expect(script, want string) {
	h.t.Helper()
	if got := h.run(script); got != want {
		h.t.Errorf("on %s, %q prints %q, not %q", h.name, script, got, want)
	}
}

// await repeats a script until it succeeds, and its output contains want.
func (h host) await(script, want string) string {
	h.t.Helper()
	for deadline := time.Now().Add(suite.Timeout); ; time.Sleep(200 * time.Millisecond) {
		out, err := h.try(script)
		if err == nil && strings.Contains(out, want) {
			return out
		}
		if time.Now().After(deadline) {
			h.t.Fatalf("on %s, %q never printed %q, but %q (%v)", h.name, script, want, out, err)
		}
	}
}

func (h host) awaitStatus(unit, want string) string {
	h.t.Helper()
	return h.await(show("StatusText", unit), want)
}

// show returns the command that prints a property of a unit.
func show(property, unit string) string {
	return "systemctl show --value --property " + property + " " + unit
}

// write replaces a file of the host with the given lines.
func (h host) write(path string, lines ...string) {
	h.t.Helper()
	suite.Must(h.t, os.WriteFile(filepath.Join(h.dir, "shared", "new"), []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	h.run("install -D -m 644 /shared/new " + path)
}

// control calls a verb of hosts.sh, such as reboot.
func (h host) control(verb, arg string) {
	h.t.Helper()
	_, err := execute("./hosts.sh", verb, h.dir, arg)
	suite.Must(h.t, err)
}
