//go:build unix

package guard

import (
	"cmp"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// ClaimInherited returns the file descriptors above 2 that this process inherited, for use as
// Options.Inherited. It sets close-on-exec on them, so other programs that highlander starts do not
// inherit them. Call it once, before Start.
func ClaimInherited() map[int]*os.File {
	files := map[int]*os.File{}
	for _, fd := range markInheritedCloseOnExec() {
		files[fd] = os.NewFile(uintptr(fd), "descriptor "+strconv.Itoa(fd))
	}
	return files
}

// markInheritedCloseOnExec sets close-on-exec on each file descriptor above 2 that lacks the flag, and
// returns those descriptors. They must have been inherited, because Go sets the flag on every
// descriptor that it opens.
func markInheritedCloseOnExec() (inherited []int) {
	claim := func(fd int) {
		flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0)
		if err == nil && flags&unix.FD_CLOEXEC == 0 {
			unix.CloseOnExec(fd)
			inherited = append(inherited, fd)
		}
	}

	// Not every system lists its open descriptors in /dev/fd. So try each low number, and rely on
	// /dev/fd only for higher numbers.
	const probed = 1024
	for fd := 3; fd < probed; fd++ {
		claim(fd)
	}
	listed, _ := os.ReadDir("/dev/fd")
	for _, entry := range listed {
		if fd, _ := strconv.Atoi(entry.Name()); fd >= probed {
			claim(fd)
		}
	}
	return inherited
}

// streams returns the file descriptors for the standard input, output and error of the task's command.
// As in package os/exec, calling Fd puts a pipe that Go has opened into blocking mode, which is what
// commands expect.
func (t Task) streams(emptyInput *os.File) []int {
	stdin, stdout, stderr := os.Stdin, os.Stdout, os.Stderr
	if t.Output != nil {
		stdout, stderr = t.Output, cmp.Or(t.ErrorOutput, t.Output)
		allowReopening(t.Output)
		allowReopening(t.ErrorOutput)
	}
	// A terminal is never passed on as standard input, because only the terminal's foreground process
	// group may read from it, and the command runs in another Unix session.
	if t.Output != nil && !t.KeepInput || term.IsTerminal(int(stdin.Fd())) {
		stdin = emptyInput
	}
	if t.Input != nil {
		stdin = t.Input
		allowReopening(t.Input)
	}
	return []int{int(stdin.Fd()), int(stdout.Fd()), int(stderr.Fd())}
}

// allowReopening makes a pipe accessible to all users, so that a command that runs as another user can
// open /dev/stdin or /dev/stdout. Other users still cannot reach the pipe, because it has no path.
// allowReopening does not change a terminal, because a terminal has a path in /dev through which anybody
// could then open it. stream may be nil.
func allowReopening(stream *os.File) {
	if info, err := stream.Stat(); err == nil && info.Mode()&os.ModeNamedPipe != 0 {
		_ = stream.Chmod(0o666) // if this fails, the command can still use its inherited descriptor
	}
}

// duplicate returns a duplicate of a socket, or nil if that fails or socket is nil. Pass the duplicate
// to a guard instead of the original: os/exec calls Fd, and on a file from package net that would put
// the socket into blocking mode, for highlander as well.
func duplicate(socket *os.File) *os.File {
	fd := -1
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(s uintptr) { fd, _ = unix.FcntlInt(s, unix.F_DUPFD_CLOEXEC, 0) })
	}
	return os.NewFile(uintptr(fd), "port") // NewFile returns nil if fd is still -1
}
