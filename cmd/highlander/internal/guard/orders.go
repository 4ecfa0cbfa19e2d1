//go:build unix

package guard

import (
	"context"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// readGrace is how long a guard may leave its socket full.
const readGrace = 10 * time.Second

// order is one or more encoded messages, and the descriptors that go with them.
type order struct {
	data []byte
	fds  []int
}

// orderQueue has the orders for a guard. A sender never waits for the guard, which may be slow or frozen.
type orderQueue struct {
	socket int // does not block
	added  chan struct{}

	mu      sync.Mutex
	pending []order
}

// newOrderQueue returns a queue, and the guard's end of its socket. Close both.
func newOrderQueue() (*orderQueue, *os.File, error) {
	syscall.ForkLock.RLock() // not every system has SOCK_CLOEXEC
	defer syscall.ForkLock.RUnlock()
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	unix.CloseOnExec(ends[0])
	unix.CloseOnExec(ends[1])
	_ = unix.SetNonblock(ends[0], true) // it fails only for a bad descriptor
	return &orderQueue{socket: ends[0], added: make(chan struct{}, 1)}, os.NewFile(uintptr(ends[1]), "orders"), nil
}

func (q *orderQueue) close() { _ = unix.Close(q.socket) }

func (q *orderQueue) add(o order) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.pending = append(q.pending, o)
	notify(q.added)
}

// deliver writes orders until ctx ends, or the guard takes no more.
func (q *orderQueue) deliver(ctx context.Context) {
	for q.flush() == nil {
		select {
		case <-q.added:
		case <-ctx.Done():
			return
		}
	}
}

// flush writes the pending orders. Only one goroutine may call it at a time.
func (q *orderQueue) flush() error {
	q.mu.Lock()
	orders := q.pending
	q.pending = nil
	q.mu.Unlock()

	for _, o := range orders {
		if err := q.write(o); err != nil {
			return err
		}
	}
	return nil
}

// write times out only if the socket stays full for readGrace. A write deadline would also pass while
// highlander itself is not scheduled, and the guard would be blamed for it.
func (q *orderQueue) write(o order) error {
	var rights []byte
	if len(o.fds) > 0 {
		rights = unix.UnixRights(o.fds...)
	}
	for rest := o.data; len(rest) > 0; {
		switch n, err := unix.SendmsgN(q.socket, rest, rights, nil, 0); err {
		case nil:
			rest, rights = rest[n:], nil
		case unix.EINTR:
		case unix.EAGAIN, unix.EMSGSIZE: // macOS returns the second if the descriptors do not fit
			if !awaitRoom(q.socket) {
				return os.ErrDeadlineExceeded
			}
		default:
			return err
		}
	}
	return nil
}

// awaitRoom reports whether a full socket has become writable, or was closed, within readGrace. It
// looks at the socket at least once, however late it is.
func awaitRoom(socket int) bool {
	polled := []unix.PollFd{{Fd: int32(socket), Events: unix.POLLOUT}}
	for end := time.Now().Add(readGrace); ; {
		left := max(time.Until(end), 0)
		if ready, err := unix.Poll(polled, int(left.Milliseconds())); err != unix.EINTR {
			return ready > 0
		}
	}
}

// notify puts a value into a channel with room for one, unless it has one.
func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
