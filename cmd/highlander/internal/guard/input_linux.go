package guard

import (
	"strconv"

	"golang.org/x/sys/unix"
)

const (
	ioctlPendingBytes = unix.TIOCINQ                  // FIONREAD
	pollWriterClosed  = unix.POLLHUP | unix.POLLRDHUP // the latter for a socket that is half closed
)

// readWatch is an inotify descriptor that reports reads from a pipe, or -1. Unlike the number of
// unread bytes, it also shows data that arrived and was read while the command ran.
type readWatch int

func watchReads(pipe int) readWatch {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return -1
	}
	// Without the watch there are no events, and the number of unread bytes has to do.
	_, _ = unix.InotifyAddWatch(fd, "/proc/self/fd/"+strconv.Itoa(pipe), unix.IN_ACCESS)
	return readWatch(fd)
}

// happened reports whether any process has read data from the pipe since the last call.
func (w readWatch) happened() bool {
	var events [256]byte // the kernel merges identical events into one
	n, _ := unix.Read(int(w), events[:])
	return n > 0
}

func (w readWatch) close() { _ = unix.Close(int(w)) }
