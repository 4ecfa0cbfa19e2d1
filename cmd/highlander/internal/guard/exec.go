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
	// The parent-death signal survives an exec only on the main thread, which runs init.
	if len(os.Args) > 3 && os.Args[1] == guardproc.ExecMode {
		execMain()
	}
}

// searchPaths returns where to look for a program that is given by its name, in order. For a path
// it returns nil. Like [exec.LookPath], it never runs a program from a relative entry of PATH.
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
