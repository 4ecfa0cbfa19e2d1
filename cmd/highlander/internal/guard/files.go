//go:build unix

package guard

import (
	"cmp"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// ClaimInherited returns the descriptors above 2 that this process was started with, for
// Options.Inherited. Other programs that it starts no longer get them. Call it once, before Start.
func ClaimInherited() map[int]*os.File {
	files := map[int]*os.File{}
	for _, fd := range markInheritedCloseOnExec() {
		files[fd] = os.NewFile(uintptr(fd), "descriptor "+strconv.Itoa(fd))
	}
	return files
}

// markInheritedCloseOnExec sets close-on-exec on the descriptors above 2 that lack it, and returns them.
// Go sets the flag on all that it opens, so these were inherited.
func markInheritedCloseOnExec() (inherited []int) {
	claim := func(fd int) {
		flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0)
		if err == nil && flags&unix.FD_CLOEXEC == 0 {
			unix.CloseOnExec(fd)
			inherited = append(inherited, fd)
		}
	}

	// Not every system lists descriptors in /dev/fd, so the usual numbers are probed.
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

// streams returns the standard input, output and error of the task's command. As in package os/exec,
// Fd makes a pipe of this process blocking, which commands expect.
func (t Task) streams(emptyInput *os.File) []int {
	stdin, stdout, stderr := os.Stdin, os.Stdout, os.Stderr
	if t.Output != nil {
		stdout, stderr = t.Output, cmp.Or(t.ErrorOutput, t.Output)
		allowReopening(t.Output)
		allowReopening(t.ErrorOutput)
	}
	// Only the foreground process group may read from a terminal.
	if t.Output != nil && !t.KeepInput || term.IsTerminal(int(stdin.Fd())) {
		stdin = emptyInput
	}
	return []int{int(stdin.Fd()), int(stdout.Fd()), int(stderr.Fd())}
}

// allowReopening lets a command of another user open a pipe as /dev/stdout. It leaves a terminal
// alone, since that has a name by which anybody could open it. output may be nil.
func allowReopening(output *os.File) {
	if info, err := output.Stat(); err == nil && info.Mode()&os.ModeNamedPipe != 0 {
		_ = output.Chmod(0o666) // the command still has the descriptor
	}
}

// duplicate returns a duplicate of a socket. The Fd of a file that comes from package net would
// make the socket blocking, for highlander as well.
func duplicate(socket *os.File) *os.File {
	fd := -1
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(s uintptr) { fd, _ = unix.FcntlInt(s, unix.F_DUPFD_CLOEXEC, 0) })
	}
	return os.NewFile(uintptr(fd), "port") // nil if that has failed
}
