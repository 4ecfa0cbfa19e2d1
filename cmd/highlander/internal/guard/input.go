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

// Input tracks what commands read from the file descriptors that highlander inherited, so that a
// restarted command does not get only the remainder of its input. It rewinds regular files before each
// run. A pipe cannot be rewound, so Input reports when a command has consumed it. Only one goroutine
// may use an Input.
type Input struct {
	files   []*inputFile
	pipes   []*inputPipe
	started bool
}

type inputFile struct {
	fd     int
	offset int64 // the file offset before the first run
}

type inputPipe struct {
	fd      int
	pending int // the number of unread bytes when the latest run began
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

		// A descriptor that is also open for writing is usually a two-way channel, not input with a
		// start and an end, so it is not tracked. Standard input is an exception if it is a regular
		// file or a stream socket. Some parents, such as Node.js, pass a socket in place of a pipe.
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

// Prepare must be called before each run. It rewinds files to the offsets that they had before the
// first run, and records the state of each pipe for [Input.Consumed].
func (in *Input) Prepare() {
	for _, f := range in.files {
		if in.started {
			_, _ = unix.Seek(f.fd, f.offset, io.SeekStart) // some special files cannot seek
		} else {
			f.offset, _ = unix.Seek(f.fd, 0, io.SeekCurrent)
		}
	}
	for _, p := range in.pipes {
		p.reads.happened() // forget the reads from the pipe that happened before this run
		p.pending = pendingBytes(p.fd)
	}
	in.started = true
}

// Consumed returns the name of a pipe, such as "standard input", that the command has read from and
// that the writer has closed. It returns "" if there is no such pipe. A pipe whose writer is still open
// counts as a continuous stream, from which the next run can go on reading. Call Consumed once after
// each run.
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

// writerClosed reports whether all writers of a pipe or a socket have closed their end.
func writerClosed(fd int) bool {
	polled := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN | pollWriterClosed}}
	for {
		if _, err := unix.Poll(polled, 0); err != unix.EINTR {
			return polled[0].Revents&pollWriterClosed != 0
		}
	}
}

// pendingBytes returns the number of unread bytes in a pipe, or 0 if that is not known.
func pendingBytes(fd int) int {
	n, _ := unix.IoctlGetInt(fd, ioctlPendingBytes)
	return n
}
