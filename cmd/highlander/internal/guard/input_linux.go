package guard

import (
	"strconv"

	"golang.org/x/sys/unix"
)

const (
	ioctlPendingBytes = unix.TIOCINQ                  // the same request as FIONREAD
	pollWriterClosed  = unix.POLLHUP | unix.POLLRDHUP // POLLRDHUP: a socket's peer has shut down writing
)

// readWatch is an inotify descriptor that reports reads from a pipe, or -1 if inotify is not available.
// Comparing the number of unread bytes before and after a run is not enough, because it misses data
// that both arrived and was read during the run.
type readWatch int

func watchReads(pipe int) readWatch {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return -1
	}
	// If this fails, there are no events, and Consumed relies on the number of unread bytes alone.
	_, _ = unix.InotifyAddWatch(fd, "/proc/self/fd/"+strconv.Itoa(pipe), unix.IN_ACCESS)
	return readWatch(fd)
}

// happened reports whether any process has read data from the pipe since the last call.
func (w readWatch) happened() bool {
	var events [256]byte // large enough, because the kernel merges identical events into one
	n, _ := unix.Read(int(w), events[:])
	return n > 0
}

func (w readWatch) close() { _ = unix.Close(int(w)) }
