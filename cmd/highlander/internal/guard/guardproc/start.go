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

// launch is a request to start a command. The main thread executes it instead of the event loop,
// because a file system can block the start indefinitely. During the start, the two goroutines share
// only notAfter and currentPath, and the other fields do not change.
type launch struct {
	order       Message
	streams     []int                  // standard input, output and error
	inherited   []int                  // the number that each inherited descriptor must have in the command
	notAfter    atomic.Int64           // the Instant from which it is too late to start the command
	currentPath atomic.Pointer[string] // the directory or program that the main thread is accessing
}

type launchResult struct {
	pid    int
	cgroup Cgroup // the cgroup in which the process was started, or ""
	err    error
}

func (l *launch) start() launchResult {
	if len(l.streams) != streamCount {
		return launchResult{err: syscall.EMFILE}
	}
	markChildren(l.order.Run) // tag the run's processes before resolve, which may fork too
	command, err := l.resolve()
	if Instant(l.notAfter.Load()).Passed() {
		err = errTooLate
	}
	if err != nil {
		return launchResult{err: err}
	}
	l.setCurrentPath(command.Path)
	result := fork(command, l.files(), l.order.Cgroup)
	if script, ok := command.AsScript(result.err); ok {
		return fork(script, l.files(), l.order.Cgroup)
	}
	return result
}

// setCurrentPath records the path that the next system call accesses, so that the event loop can report
// the path if the call blocks.
func (l *launch) setCurrentPath(path string) { l.currentPath.Store(&path) }

func (l *launch) close() {
	for _, fd := range l.streams {
		_ = syscall.Close(fd)
	}
}

// resolve returns the command with its user, its working directory and the path of its program
// resolved. The paths are looked up again for each start, so that the command uses the files that a
// deployment has installed since highlander was started.
func (l *launch) resolve() (Command, error) {
	c, paths := l.order.Command, l.order.Paths
	if c.User.isOwn() && errors.Is(c.User.tryChdir(""), syscall.EPERM) {
		c.User = nil
	}
	c.Dir = l.chooseDir(c.User)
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

	// With socket activation, LISTEN_PID must be the PID of the process that uses the inherited
	// sockets. The command's PID is known only after the fork, and Go cannot run code between fork and
	// exec. So start a helper that sets the variable and then executes the command.
	if len(l.inherited) > 0 && slices.Contains(c.Env, "LISTEN_PID="+strconv.Itoa(os.Getppid())) {
		c.Args = append([]string{os.Args[0], ExecMode, c.Path}, c.Args...)
		c.Path = Self()
	}
	return c, nil
}

// chooseDir returns the directory in which the command starts as user, or "" for the guard's own.
func (l *launch) chooseDir(user *User) string {
	dir := l.order.Command.Dir
	if isRelative := dir != "" && dir[0] != '/'; isRelative {
		l.enterWorkDir()
	}
	l.setCurrentPath(dir)
	switch {
	case dir != "" && user.tryChdir(dir+"/") == nil: // the slash rules out an executable file
		return dir
	case l.order.Command.User != nil:
		// Do not start another user's command in the guard's directory, because that user may not be allowed to
		// enter one of its parents.
		return "/"
	}
	l.enterWorkDir()
	return ""
}

// enterWorkDir changes the guard's directory to the one that [WorkDir] currently points to. If that fails, the
// guard keeps its directory: a symbolic link may be missing for a moment, the directory may have been renamed,
// or the user may not be allowed to enter one of its parents.
func (l *launch) enterWorkDir() {
	l.setCurrentPath(WorkDir())
	_ = syscall.Chdir(WorkDir())
}

func isProgram(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir() && syscall.Access(path, executable) == nil
}

// files returns the command's file descriptors, for syscall.ProcAttr.Files. Each inherited descriptor
// gets the same number that it has in highlander.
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

// In the methods below, a nil *User means that the command keeps the user and groups of this process.

func (u *User) isOwn() bool { return u != nil && int(u.UID) == os.Geteuid() }

func (u *User) credential() *syscall.Credential {
	if u == nil {
		return nil
	}
	return &syscall.Credential{Uid: u.UID, Gid: u.GID, Groups: u.Groups}
}

// tryChdir returns an error if the user u may not make dir its working directory.
func (u *User) tryChdir(dir string) error {
	if u == nil {
		return syscall.Access(dir, executable)
	}

	// With ACLs and NFS, only a process of that user can test the permission reliably. So fork a child
	// that switches to the user and the directory, and then tries to execute a path that is too long.
	// ENAMETOOLONG shows that the earlier steps have succeeded.
	attr := &syscall.ProcAttr{Dir: dir, Sys: &syscall.SysProcAttr{Credential: u.credential()}}
	if _, err := syscall.ForkExec(string(slices.Repeat([]byte("x"), maxPath+1)), nil, attr); !errors.Is(err, syscall.ENAMETOOLONG) {
		return err
	}
	return nil
}
