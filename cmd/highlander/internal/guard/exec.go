//go:build unix

package guard

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// execMode is the first argument of a process that replaces itself with the command. The path
// and the arguments of the command follow.
const execMode = "__exec"

// self returns the path of this binary. On Linux it stays valid when the file is replaced.
func self() string {
	if runtime.GOOS == "linux" {
		return "/proc/self/exe"
	}
	path, _ := os.Executable() // starting "" fails with a suitable error
	return path
}

// resolve looks up the directory and the program of c by name, so that a start uses what a
// deployment has put there since highlander was started.
func resolve(c Command, hasInherited bool) (Command, error) {
	if c.User.isOwn() && errors.Is(c.User.enter(""), syscall.EPERM) {
		c.User = nil
	}
	if c.User.enter(c.Dir) != nil {
		c.Dir = "" // renamed, or below a directory that the user may not enter
	}
	if !strings.Contains(c.Path, "/") {
		path, err := c.User.lookPath(c.Path)
		if err != nil {
			return c, syscall.ENOENT
		}
		c.Path = path
	}

	// Socket activation names the process for which the descriptors are meant. Go runs no
	// code between fork and exec, so a process in between has to fill in its own PID.
	if hasInherited && slices.Contains(c.Env, "LISTEN_PID="+strconv.Itoa(os.Getppid())) {
		c.Args = append([]string{os.Args[0], execMode, c.Path}, c.Args...)
		c.Path = self()
	}
	return c, nil
}

func isExec() bool { return len(os.Args) > 3 && os.Args[1] == execMode }

// execMain replaces this process with the command, as the recipient of activated sockets.
func execMain() {
	path, args := os.Args[2], os.Args[3:]
	err := errors.Join(
		os.Setenv("LISTEN_PID", strconv.Itoa(os.Getpid())),
		os.Unsetenv("LISTEN_PIDFDID"), // optional, and it identifies highlander
	)
	if err == nil {
		err = syscall.Exec(path, args, os.Environ())
	}
	_, _ = fmt.Fprintln(os.Stderr, "highlander:", &exec.Error{Name: path, Err: err})
	os.Exit(126) // as a shell does
}
