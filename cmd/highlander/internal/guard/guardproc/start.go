//go:build unix

package guardproc

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"
)

const (
	executable = 1    // X_OK of access(2)
	maxPath    = 4096 // PATH_MAX on Linux; other systems allow less
)

var errTooLate = errors.New("too late to start the command")

// launch is the start of a command. The main thread carries it out, as a file system may block it
// for any length of time. Only notAfter and place change meanwhile.
type launch struct {
	order       Message
	streams     []int                  // standard input, output and error
	inherited   []int                  // as in [Message]
	notAfter    atomic.Int64           // the Instant from which the command must not start
	currentPath atomic.Pointer[string] // the directory or program that the main thread is using
}

type launchResult struct {
	pid    int
	cgroup Cgroup // "" unless it has taken the process
	err    error
}

func (l *launch) start() launchResult {
	if len(l.streams) != streamCount {
		return launchResult{err: syscall.EMFILE}
	}
	markChildren(l.order.Run) // resolve may fork too
	command, err := l.resolve()
	if Instant(l.notAfter.Load()).Passed() {
		err = errTooLate
	}
	if err != nil {
		return launchResult{err: err}
	}
	l.setCurrentPath(command.Path)
	return fork(command, l.files(), l.order.Cgroup)
}

// use notes a path before the call that may block on it.
func (l *launch) setCurrentPath(path string) { l.currentPath.Store(&path) }

func (l *launch) close() {
	for _, fd := range l.streams {
		_ = syscall.Close(fd)
	}
}

// resolve looks up the directory and the program of the command by name, so that a start uses what a
// deployment has put there since highlander was started.
func (l *launch) resolve() (Command, error) {
	c, paths := l.order.Command, l.order.Paths
	if c.User.isOwn() && errors.Is(c.User.tryChdir(""), syscall.EPERM) {
		c.User = nil
	}
	if l.setCurrentPath(c.Dir); c.User.tryChdir(c.Dir) != nil {
		c.Dir = "" // renamed, or below a directory that the user may not enter
	}
	if len(paths) > 0 {
		i := slices.IndexFunc(paths, func(dir string) bool {
			l.setCurrentPath(dir)
			return isProgram(dir+"/"+c.Path) && c.User.tryChdir(dir) == nil
		})
		if i < 0 {
			return c, syscall.ENOENT
		}
		c.Path = paths[i] + "/" + c.Path
	}

	// Socket activation names the process for which the descriptors are meant. Go runs no
	// code between fork and exec, so a process in between has to fill in its own PID.
	if len(l.inherited) > 0 && slices.Contains(c.Env, "LISTEN_PID="+strconv.Itoa(os.Getppid())) {
		c.Args = append([]string{os.Args[0], ExecMode, c.Path}, c.Args...)
		c.Path = Self()
	}
	return c, nil
}

func isProgram(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir() && syscall.Access(path, executable) == nil
}

// files returns the syscall.ProcAttr.Files of the command. Each inherited descriptor gets the number
// that it has in highlander.
func (l *launch) files() (files []uintptr) {
	const closed = ^uintptr(0)
	for _, fd := range l.streams {
		files = append(files, uintptr(fd))
	}
	for i, number := range l.inherited {
		for len(files) <= number {
			files = append(files, closed)
		}
		files[number] = uintptr(fdInherited + i)
	}
	return files
}

// In the methods below, a nil User is the user of this process, with its groups.

func (u *User) isOwn() bool { return u != nil && int(u.UID) == os.Geteuid() }

func (u *User) credential() *syscall.Credential {
	if u == nil {
		return nil
	}
	return &syscall.Credential{Uid: u.UID, Gid: u.GID, Groups: u.Groups}
}

// enter returns an error unless u may change to dir.
func (u *User) tryChdir(dir string) error {
	if u == nil {
		return syscall.Access(dir, executable)
	}

	// Only a process of that user can tell, given ACLs and NFS. The child changes its user and
	// its directory, and then fails to execute a path that is too long.
	attr := &syscall.ProcAttr{Dir: dir, Sys: &syscall.SysProcAttr{Credential: u.credential()}}
	if _, err := syscall.ForkExec(string(slices.Repeat([]byte("x"), maxPath+1)), nil, attr); !errors.Is(err, syscall.ENAMETOOLONG) {
		return err
	}
	return nil
}
