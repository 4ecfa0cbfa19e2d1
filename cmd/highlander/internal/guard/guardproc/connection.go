//go:build unix

package guardproc

import "syscall"

// streamCount is the number of descriptors that come with MsgStart.
const streamCount = 3

// orderSocket is the non-blocking socket from which a guard reads its orders.
type orderSocket struct {
	fd      int
	control [64]byte // has room for streamCount descriptors
	streams [][]int  // of each MsgStart that has begun to arrive, and was not handled yet
}

// read is for [Receiver.Receive]. The kernel returns the descriptors of at most one order at a time.
func (s *orderSocket) read(data []byte) (int, error) {
	n, fds, truncated, err := receiveCloseOnExec(s.fd, data, s.control[:])
	if len(fds) > 0 || truncated {
		s.streams = append(s.streams, fds)
	}
	return n, err
}

// takeStreams returns the descriptors of the next MsgStart. Some are missing if the guard had too
// many open files.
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
		fds, _ = syscall.ParseUnixRights(&messages[0]) // highlander sends nothing else
	}
	return n, fds, flags&syscall.MSG_CTRUNC != 0, nil
}

// outbox keeps reports until their non-blocking pipe takes them. A frozen highlander reads none.
type reportPipe struct {
	fd             int
	pending        []byte
	full           bool // the last flush has left some
	highlanderDied bool // highlander has died
}

func (o *reportPipe) add(m Message) { o.pending = Append(o.pending, m) }

// flush writes what the pipe takes. It ignores errors: if highlander is gone, the orders end too.
func (o *reportPipe) flush() {
	if len(o.pending) > 0 {
		n, _ := syscall.Write(o.fd, o.pending)
		o.pending = append(o.pending[:0], o.pending[max(n, 0):]...)
	}
	o.full = len(o.pending) > 0
}
