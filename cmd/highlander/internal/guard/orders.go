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

// readGrace is how long the socket for orders may stay full before highlander assumes that the guard is
// frozen.
const readGrace = 10 * time.Second

// order is one or more encoded messages for the guard, and the file descriptors to send with them.
type order struct {
	data []byte
	fds  []int
}

// orderQueue buffers the orders for a guard, and writes them to its socket. Adding an order never
// blocks, because the guard may be slow or frozen.
type orderQueue struct {
	socket int // in non-blocking mode
	added  chan struct{}

	mu      sync.Mutex
	pending []order
}

// newOrderQueue returns a queue, and the guard's end of the queue's socket. The caller must close both.
func newOrderQueue() (*orderQueue, *os.File, error) {
	// Not every system has SOCK_CLOEXEC, so prevent forks until close-on-exec is set below.
	syscall.ForkLock.RLock()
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

// deliver writes orders as they are added, until ctx ends or a write fails.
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

// write sends one order. It times out only if the socket stays full for readGrace. It does not use a
// write deadline, because a deadline would also expire while highlander itself is not scheduled, and a
// healthy guard would then be killed.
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
		case unix.EAGAIN, unix.EMSGSIZE: // macOS returns EMSGSIZE if the descriptors do not fit
			if !awaitRoom(q.socket) {
				return os.ErrDeadlineExceeded
			}
		default:
			return err
		}
	}
	return nil
}

// awaitRoom waits up to readGrace for a full socket to become writable or be closed, and reports
// whether that happened. It polls the socket at least once, even if highlander was not scheduled for
// all of that time.
func awaitRoom(socket int) bool {
	polled := []unix.PollFd{{Fd: int32(socket), Events: unix.POLLOUT}}
	for end := time.Now().Add(readGrace); ; {
		left := max(time.Until(end), 0)
		if ready, err := unix.Poll(polled, int(left.Milliseconds())); err != unix.EINTR {
			return ready > 0
		}
	}
}

// notify signals c, which must have a buffer of one. It does nothing if a signal is already pending.
func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
