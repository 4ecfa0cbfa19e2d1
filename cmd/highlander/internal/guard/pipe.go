//go:build unix

package guard

import (
	"cmp"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// readGrace is how long a guard may leave its pipe full.
const readGrace = time.Second

// orderWriter writes to the non-blocking pipe of a guard. A write times out only if the pipe stays
// full for readGrace. A write deadline would also pass while highlander itself is not scheduled, and
// the guard would be blamed for it.
type orderWriter struct{ pipe *os.File }

// Write implements [io.Writer]. Concurrent writes are not interleaved.
func (w orderWriter) Write(data []byte) (n int, err error) {
	raw, err := w.pipe.SyscallConn()
	if err != nil {
		return 0, err
	}
	closedErr := raw.Write(func(fd uintptr) (done bool) {
		n, err = writeAll(int(fd), data)
		return true
	})
	return n, cmp.Or(closedErr, err)
}

func writeAll(pipe int, data []byte) (int, error) {
	written := 0
	for written < len(data) {
		switch n, err := unix.Write(pipe, data[written:]); err {
		case nil:
			written += n
		case unix.EINTR:
		case unix.EAGAIN:
			if !awaitRoom(pipe) {
				return written, os.ErrDeadlineExceeded
			}
		default:
			return written, err
		}
	}
	return written, nil
}

// awaitRoom reports whether a full pipe has become writable, or was closed, within readGrace. It looks
// at the pipe at least once, however late it is.
func awaitRoom(pipe int) bool {
	polled := []unix.PollFd{{Fd: int32(pipe), Events: unix.POLLOUT}}
	for end := time.Now().Add(readGrace); ; {
		left := max(time.Until(end), 0)
		if ready, err := unix.Poll(polled, int(left.Milliseconds())); err != unix.EINTR {
			return ready > 0
		}
	}
}
