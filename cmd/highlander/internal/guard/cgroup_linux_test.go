package guard

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"highlander/internal/test/suite"
)

// needCgroup skips the test where no cgroup can be made.
func needCgroup(t *testing.T) {
	t.Helper()
	c := newCgroup(discard)
	if c == "" {
		suite.Need(t, "cgroup", errors.New("none can be made"))
	}
	c.Remove()
}

// cgroupOf returns the cgroup of a process as the kernel names it.
func cgroupOf(t *testing.T, pid int) string {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	if err != nil {
		t.Fatal(err)
	}
	_, path, _ := strings.Cut("\n"+string(text), "\n0::")
	path, _, _ = strings.Cut(path, "\n")
	return path
}

// Its daemon forks into a new session and exits, again and again: whoever looks at a list
// of processes is late.
func TestDaemonThatForksAllTheTimeDiesWithHighlanderOrGuard(t *testing.T) {
	needCgroup(t)
	for name, victim := range victims {
		t.Run(name, func(t *testing.T) {
			listener := newListener(t)
			h := launch(t, listener.command(t, "fork-hop", "join", "hold"), nil)
			h.ready(t)
			h.tell(t, "run")
			listener.wait(t, 6)
			killAtOnce(t, victim(h))
			h.waitAllGone(t)
		})
	}
}

func TestCgroupIsRemovedWhenHighlanderOrGuardDies(t *testing.T) {
	needCgroup(t)
	for name, victim := range victims {
		t.Run(name, func(t *testing.T) {
			listener := newListener(t)
			h := launch(t, listener.command(t, aTree...), nil)
			h.ready(t)
			h.tell(t, "run")
			m := listener.wait(t, 4)[0]
			path := cgroupOf(t, m.pid)
			if !strings.Contains(path, "/highlander-run-") {
				t.Errorf("the command runs in the cgroup %s", path)
			}
			killAtOnce(t, victim(h))
			h.waitAllGone(t)
			for _, root := range cgroupRoots {
				dir := filepath.Join(root, path)
				if _, err := os.Stat(dir); err == nil {
					t.Errorf("the cgroup %s is still there", dir)
				}
			}
		})
	}
}

// As systemd-run --scope does, and su with pam_systemd.
func TestCommandThatLeavesItsCgroupIsKilled(t *testing.T) {
	needCgroup(t)
	other := newCgroup(discard)
	t.Cleanup(other.Remove)
	g, listener := startGuard(t), newListener(t)
	c := listener.command(t, "ignore-term", "join", "hold")
	c.Args = append([]string{"sh", "-c", `echo $$ > "$0" && exec "$@"`, string(other) + "/cgroup.procs", c.Path}, c.Args[1:]...)
	c.Path = "/bin/sh"
	ended := g.inBackground(t.Context(), c)
	members := listener.wait(t, 1)
	g.Signal(syscall.SIGKILL)
	want(t, await(t, ended), 128+9, nil)
	mustBeGone(t, members)
}

// A highlander that may not make a cgroup, or finds that it cannot use one, runs its
// command all the same.
func TestCgroupIsUsedWhereItCanBe(t *testing.T) {
	needCgroup(t)
	binary := publicCopy(t)
	for name, tc := range map[string]struct {
		uid     int
		prepare func(t *testing.T, dir string) // the cgroup that highlander runs in
		used    bool
	}{
		"root":                                   {used: true},
		"user without rights":                    {uid: 65534},
		"user to whom the subtree was delegated": {uid: 65534, prepare: delegate, used: true},
		"threaded":                               {prepare: threaded},
	} {
		t.Run(name, func(t *testing.T) {
			listener := newListener(t)
			_ = os.Chmod(filepath.Dir(listener.path), 0o755)
			_ = os.Chmod(listener.path, 0o777)
			own := newCgroup(discard) // one each: a threaded cgroup spoils those beside it
			t.Cleanup(own.Remove)
			dir, err := os.MkdirTemp(string(own), "")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = os.Remove(dir) })
			if tc.prepare != nil {
				tc.prepare(t, dir)
			}
			c := listener.command(t, "join", "hold")
			c.Path = binary
			h := launch(t, c, func(cmd *exec.Cmd) {
				script := fmt.Sprintf(`echo $$ > %s/cgroup.procs && exec setpriv --reuid %d --clear-groups -- "$@"`, dir, tc.uid)
				cmd.Path = "/bin/sh"
				cmd.Args = []string{"sh", "-c", script, "sh", binary, highlanderMode}
			})
			h.ready(t)
			h.tell(t, "run")
			m := listener.wait(t, 1)[0]
			inner, _ := filepath.Rel(cgroupOf(t, os.Getpid()), cgroupOf(t, m.pid))
			if used := strings.Count(inner, "highlander-run-") == 2; used != tc.used {
				t.Errorf("the command runs in the cgroup %s", inner)
			}
			_ = syscall.Kill(m.pid, syscall.SIGKILL)
			if got := h.report(t); got != "ended 137 <nil>" {
				t.Errorf("highlander reported %q", got)
			}
			h.waitAllGone(t)
		})
	}
}

// delegate hands a cgroup to a user, as systemd does with Delegate=yes.
func delegate(t *testing.T, dir string) {
	t.Helper()
	for _, name := range []string{"", "cgroup.procs", "cgroup.subtree_control", "cgroup.threads"} {
		if err := os.Chown(filepath.Join(dir, name), 65534, 65534); err != nil {
			t.Fatal(err)
		}
	}
}

// threaded makes a cgroup one in which new ones hold no process.
func threaded(t *testing.T, dir string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, "cgroup.type"), []byte("threaded"), 0); err != nil {
		t.Fatal(err)
	}
}

// publicCopy returns a copy of this binary that every user may run.
func publicCopy(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "guard")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	path := filepath.Join(dir, "guard.test")
	copyOfThis(t, path)
	if err := errors.Join(os.Chmod(dir, 0o755), os.Chmod(path, 0o755)); err != nil {
		t.Fatal(err)
	}
	return path
}
