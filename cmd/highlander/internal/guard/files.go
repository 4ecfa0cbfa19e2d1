//go:build unix

package guard

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// ClaimInherited returns the descriptors above 2 that this process was started with, for
// Options.Inherited. Other programs that it starts no longer get them. Call it once, before Start.
func ClaimInherited() map[int]*os.File {
	files := map[int]*os.File{}
	for _, fd := range keepFromChildren() {
		files[fd] = os.NewFile(uintptr(fd), "descriptor "+strconv.Itoa(fd))
	}
	return files
}

// keepFromChildren sets close-on-exec on the descriptors above 2 that lack it, and returns them.
// Go sets the flag on all that it opens, so these were inherited.
func keepFromChildren() (inherited []int) {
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

// duplicate returns a duplicate of a socket. The Fd of a file that comes from package net would
// make the socket blocking, for highlander as well.
func duplicate(socket *os.File) *os.File {
	fd := -1
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(s uintptr) { fd, _ = unix.FcntlInt(s, unix.F_DUPFD_CLOEXEC, 0) })
	}
	return os.NewFile(uintptr(fd), "port") // nil if that has failed
}
