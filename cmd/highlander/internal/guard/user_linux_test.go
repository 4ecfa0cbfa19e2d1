package guard

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"highlander/internal/test/suite"
)

var nobody = &User{UID: 65534, GID: 65533, Groups: []uint32{65532}}

func needRoot(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		suite.Need(t, "root", errors.New("this is another user"))
	}
}

// dirWithMode returns a directory whose parents everybody may enter.
func dirWithMode(t *testing.T, mode os.FileMode) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "guard")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	if err := errors.Join(os.Chown(dir, 0, int(nobody.Groups[0])), os.Chmod(dir, mode)); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestCommandRunsWithTheRightsOfItsUser(t *testing.T) {
	needRoot(t)
	private, ofGroup := dirWithMode(t, 0o700), dirWithMode(t, 0o750)
	if err := os.Symlink("/bin/false", filepath.Join(private, "sh")); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", private+":"+os.Getenv("PATH"))
	t.Chdir(ofGroup) // a command of another user must not fall back to it
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	g := startGuardWith(t, Options{Output: w})

	for _, dir := range []string{ofGroup, private, ""} {
		script := `echo $(id -u) $(id -G) >/dev/stdout && pwd >/dev/stderr`
		c := Command{Path: "sh", Args: []string{"sh", "-c", script}, Dir: dir, User: nobody}
		want(t, await(t, g.inBackground(t.Context(), c)), 0, nil)
	}
	c := Command{Path: filepath.Join(private, "sh"), User: nobody}
	want(t, await(t, g.inBackground(t.Context(), c)), 0, syscall.EACCES)

	g.Close()
	_ = w.Close()
	got, _ := io.ReadAll(r)
	if want := "65534 65533 65532\n" + ofGroup + "\n" + strings.Repeat("65534 65533 65532\n/\n", 2); string(got) != want {
		t.Errorf("the commands printed %q, want %q", got, want)
	}
}

// commandOf returns a command of a listener that runs as any user.
func commandOf(t *testing.T, user *User, l *listener, words ...string) Command {
	t.Helper()
	if err := errors.Join(os.Chmod(filepath.Dir(l.path), 0o755), os.Chmod(l.path, 0o777)); err != nil {
		t.Fatal(err)
	}
	c := l.command(t, words...)
	c.Path, c.User = publicCopy(t), user
	return c
}

// The kernel clears the parent-death signal when a process changes its user.
func TestCommandOfAnotherUserDiesWithHighlanderAndGuardAtOnce(t *testing.T) {
	needRoot(t)
	withAndWithoutCgroup(t, func(t *testing.T, wrap func(*exec.Cmd)) {
		listener := newListener(t)
		h := launch(t, commandOf(t, nobody, listener, "join", "hold"), wrap)
		h.ready(t)
		h.tell(t, "run")
		members := listener.wait(t, 1)
		killAtOnce(t, h.cmd.Process.Pid, h.guard)
		waitEnd(t, members)
		h.waitAllGone(t)
	})
}

func TestUserOfAHighlanderWithFewRights(t *testing.T) {
	needRoot(t)
	for name, tc := range map[string]struct {
		setpriv string
		user    *User
		want    string
	}{
		"cannot stop another user": {"--bounding-set -kill", nobody, "CAP_KILL"},
		"cannot become another":    {"--bounding-set -setuid", nobody, "operation not permitted"},
		"root without rights":      {"--bounding-set -all", &User{Groups: []uint32{1}}, "ended 3 <nil>"},
		"is that user":             {"--reuid 65534 --clear-groups", nobody, "ended 3 <nil>"},
	} {
		t.Run(name, func(t *testing.T) {
			c := commandOf(t, tc.user, newListener(t), "exit:3")
			h := launch(t, c, func(cmd *exec.Cmd) {
				cmd.Path = "/bin/sh"
				cmd.Args = []string{"sh", "-c", "exec setpriv " + tc.setpriv + ` -- "$@"`, "sh", c.Path, highlanderMode}
			})
			h.ready(t)
			h.tell(t, "run")
			if got := h.report(t); !strings.Contains(got, tc.want) {
				t.Errorf("highlander reported %q, want %q", got, tc.want)
			}
		})
	}
}
