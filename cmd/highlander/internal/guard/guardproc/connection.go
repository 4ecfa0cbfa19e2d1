//go:build unix

package guardproc

import "syscall"

// streamCount is the number of file descriptors that are sent with MsgStart: standard input, output and
// error.
const streamCount = 3

// orderSocket is the non-blocking socket from which a guard reads its orders.
type orderSocket struct {
	fd      int
	control [64]byte // a buffer for control messages, large enough for streamCount descriptors
	streams [][]int  // the received descriptors of each MsgStart that is not handled yet
}

// read is the read function for [Receiver.Receive]. It also queues the file descriptors that arrive
// with the data. They belong to a single MsgStart, because the kernel never returns the descriptors of
// two orders in one call.
func (s *orderSocket) read(data []byte) (int, error) {
	n, fds, truncated, err := receiveCloseOnExec(s.fd, data, s.control[:])
	if len(fds) > 0 || truncated {
		s.streams = append(s.streams, fds)
	}
	return n, err
}

// takeStreams returns the file descriptors of the next MsgStart. It returns fewer than streamCount if
// the guard had reached its limit of open files when they arrived.
func (s *orderSocket) takeStreams() (fds []int) {
	if len(s.streams) > 0 {
		fds, s.streams = s.streams[0], s.streams[1:]
	}
	return fds
}

// receive reads data and descriptors from a socket, and reports whether descriptors were lost.
func receive(socket int, data, control []byte, flags int) (n int, fds []int, truncated bool, err error) {
	n, controlSize, flags, _, err := syscall.Recvmsg(socket, data, control, flags)
	if err != nil {
		return 0, nil, false, err
	}
	if messages, _ := syscall.ParseSocketControlMessage(control[:controlSize]); len(messages) > 0 {
		fds, _ = syscall.ParseUnixRights(&messages[0]) // highlander sends no other control messages
	}
	return n, fds, flags&syscall.MSG_CTRUNC != 0, nil
}

// reportPipe buffers reports until they can be written to the non-blocking pipe to highlander. The
// guard must not block on that pipe, because a frozen highlander does not read it.
type reportPipe struct {
	fd             int
	pending        []byte
	full           bool // the last flush could not write all pending reports
	highlanderDied bool
}

func (o *reportPipe) add(m Message) { o.pending = Append(o.pending, m) }

// flush writes as much of the pending data as fits into the pipe. It ignores errors, because the guard
// detects highlander's death on the socket for orders.
func (o *reportPipe) flush() {
	if len(o.pending) > 0 {
		n, _ := syscall.Write(o.fd, o.pending)
		o.pending = append(o.pending[:0], o.pending[max(n, 0):]...)
	}
	o.full = len(o.pending) > 0
}
