//go:build unix

package guard

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"highlander/cmd/highlander/internal/guard/guardproc"
)

func init() {
	// Call exec from init, because init runs on the main thread. An exec from any other thread would
	// lose the parent-death signal, which kills the command if the guard dies.
	if len(os.Args) > 3 && os.Args[1] == guardproc.ExecMode {
		execMain()
	}
}

// searchPaths returns the directories of PATH in which to look for program, in order. It returns nil if
// program contains a slash, and so needs no search. It omits relative directories, from which
// [exec.LookPath] refuses to run a program too.
func searchPaths(program string) (paths []string, err error) {
	if strings.Contains(program, "/") {
		return nil, nil
	}
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		if filepath.IsAbs(dir) {
			paths = append(paths, dir)
		}
	}
	if paths == nil {
		return nil, syscall.ENOENT
	}
	return paths, nil
}

// execMain sets LISTEN_PID to the PID of this process, and then replaces the process with the command.
// With systemd's socket activation, a program uses the inherited sockets only if LISTEN_PID is its own
// PID.
func execMain() {
	path, args := os.Args[2], os.Args[3:]
	err := errors.Join(
		os.Setenv("LISTEN_PID", strconv.Itoa(os.Getpid())),
		os.Unsetenv("LISTEN_PIDFDID"), // this optional variable would identify highlander, not the command
	)
	if err == nil {
		err = syscall.Exec(path, args, os.Environ())
	}
	if script, ok := (Command{Path: path, Args: args}).AsScript(err); ok {
		err = syscall.Exec(script.Path, script.Args, os.Environ())
	}
	_, _ = fmt.Fprintln(os.Stderr, "highlander:", &exec.Error{Name: path, Err: err})
	os.Exit(126) // a shell's exit code for a command that cannot be executed
}
