package guard

import (
	"errors"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"highlander/internal/test/suite"
)

// As where a virus scanner reads the program first, or the disk is slow. Deadlines that
// highlander sends meanwhile are old when the guard reads them.
func TestCommandMayTakeLongerToStartThanItsDeadline(t *testing.T) {
	t.Parallel()
	g, listener := startGuard(t), newListener(t)
	cmd := listener.command(t, "join", "hold")
	cmd.Path = filepath.Join(t.TempDir(), "command")
	copyOfThis(t, cmd.Path)
	allow, first := holdExec(t, cmd.Path), soon()
	ended := g.inBackgroundUntil(t.Context(), cmd, func() time.Time {
		if time.Now().After(first) {
			allow()
		}
		return soon()
	})
	select {
	case o := <-ended:
		t.Fatalf("the command is killed though its deadline moves: %v", o.err)
	case <-listener.joined:
	}
	g.Signal(syscall.SIGKILL)
	want(t, await(t, ended), 128+9, nil)
}

// Another node may run the command by the time that highlander wakes.
func TestCommandDoesNotSurviveAFreezeOfHighlanderWhileItStarts(t *testing.T) {
	g, listener := startGuard(t), newListener(t)
	cmd := listener.command(t, "join", "hold")
	cmd.Path = filepath.Join(t.TempDir(), "command")
	copyOfThis(t, cmd.Path)
	holdExec(t, cmd.Path)
	var first time.Time
	ended := await(t, g.inBackgroundUntil(t.Context(), cmd, func() time.Time {
		if first.IsZero() {
			first = time.Now().Add(500 * time.Millisecond)
			return first
		}
		<-time.After(time.Until(first)) // highlander is frozen until the deadline has passed
		return inAnHour()
	}))
	if !errors.Is(ended.err, ErrDeadline) {
		t.Errorf("Run returned %v, want ErrDeadline", ended.err)
	}
}

func TestStartThatHangsIsNamedWithItsPlace(t *testing.T) {
	t.Parallel()
	c := newListener(t).command(t, "exit:0")
	c.Path = filepath.Join(t.TempDir(), "command")
	copyOfThis(t, c.Path)
	holdExec(t, c.Path)
	h := launch(t, c, nil)
	h.ready(t)
	h.tell(t, "run")
	if got, want := h.report(t), "the start of the command hung for 10s at "+c.Path; !strings.Contains(got, want) {
		t.Errorf("highlander reported %q, want %q", got, want)
	}
}

// holdExec has the kernel wait before it starts a program, until allow is called or the test ends.
func holdExec(t *testing.T, path string) (allow func()) {
	t.Helper()
	fd, err := unix.FanotifyInit(unix.FAN_CLASS_CONTENT|unix.FAN_CLOEXEC, unix.O_RDONLY)
	if err == nil {
		err = unix.FanotifyMark(fd, unix.FAN_MARK_ADD, unix.FAN_OPEN_EXEC_PERM, unix.AT_FDCWD, path)
	}
	suite.Need(t, "fanotify", err)
	allow = sync.OnceFunc(func() { _ = unix.Close(fd) }) // the kernel then allows what waits
	t.Cleanup(allow)
	return allow
}
