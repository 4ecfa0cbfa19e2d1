//go:build unix

package guard

import (
	"io"
	"maps"
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"
)

// Input tracks what commands read from the descriptors that highlander was started with, so that
// a command is not run again on what is left of its input. Files are rewound; pipes cannot be.
// Only one goroutine may use an Input.
type Input struct {
	files   []*inputFile
	pipes   []*inputPipe
	started bool
}

type inputFile struct {
	fd     int
	offset int64 // before the first run
}

type inputPipe struct {
	fd      int
	pending int // unread bytes before the last run
	reads   readWatch
}

// NewInput tracks standard input and the descriptors from ClaimInherited. Close it after use.
func NewInput(inherited map[int]*os.File) *Input {
	in := new(Input)
	for _, fd := range append([]int{0}, slices.Sorted(maps.Keys(inherited))...) {
		var stat unix.Stat_t
		flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFL, 0)
		if err != nil || unix.Fstat(fd, &stat) != nil {
			continue
		}

		// What is open for writing, too, is a channel to somebody and no input with a start
		// and an end. But some programs, such as Node.js, use a socket in place of a pipe.
		readOnly := flags&unix.O_ACCMODE == unix.O_RDONLY
		switch kind := stat.Mode & unix.S_IFMT; {
		case kind == unix.S_IFREG && (readOnly || fd == 0):
			in.files = append(in.files, &inputFile{fd: fd})
		case kind == unix.S_IFIFO && readOnly, kind == unix.S_IFSOCK && fd == 0 && isStream(fd):
			in.pipes = append(in.pipes, &inputPipe{fd: fd, reads: watchReads(fd)})
		}
	}
	return in
}

// Prepare is called before each run. It rewinds files to where the first run found them.
func (in *Input) Prepare() {
	for _, f := range in.files {
		if in.started {
			_, _ = unix.Seek(f.fd, f.offset, io.SeekStart) // some special files cannot seek
		} else {
			f.offset, _ = unix.Seek(f.fd, 0, io.SeekCurrent)
		}
	}
	for _, p := range in.pipes {
		p.reads.happened() // forgets reads that were not the command's
		p.pending = pendingBytes(p.fd)
	}
	in.started = true
}

// Consumed is called once after a run. It names a pipe from which the command has read and whose
// writer has closed it, such as "standard input", or returns "". A pipe that is still open is
// taken for a stream, which the next run continues.
func (in *Input) Consumed() string {
	for _, p := range in.pipes {
		switch {
		case !p.reads.happened() && pendingBytes(p.fd) >= p.pending:
		case !writerClosed(p.fd):
		case p.fd == 0:
			return "standard input"
		default:
			return "descriptor " + strconv.Itoa(p.fd)
		}
	}
	return ""
}

// Close stops the tracking. The descriptors stay open.
func (in *Input) Close() {
	for _, p := range in.pipes {
		p.reads.close()
	}
}

func isStream(socket int) bool {
	kind, err := unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_TYPE)
	return err == nil && kind == unix.SOCK_STREAM
}

// writerClosed reports whether nothing more can be written to a pipe or a socket.
func writerClosed(fd int) bool {
	polled := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN | pollWriterClosed}}
	for {
		if _, err := unix.Poll(polled, 0); err != unix.EINTR {
			return polled[0].Revents&pollWriterClosed != 0
		}
	}
}

// pendingBytes returns how much can be read from a pipe at once, or 0 if that is not known.
func pendingBytes(fd int) int {
	n, _ := unix.IoctlGetInt(fd, ioctlPendingBytes)
	return n
}
