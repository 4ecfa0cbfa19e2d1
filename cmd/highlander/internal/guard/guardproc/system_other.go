//go:build unix && !linux

package guardproc

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// Now returns the current instant. It does not use boottime.Now, which counts from the start
// of each process on these systems: highlander and the guard must mean the same moment.
func Now() Instant {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts) // it cannot fail, and on darwin it runs on in sleep
	return Instant(ts.Nano())
}

// BecomeSubreaper does nothing: only Linux has subreapers.
func BecomeSubreaper() error { return nil }

func unblockSignals() {}

// bootTimer cannot be set, and never fires: only Linux has timers on the boot clock.
type bootTimer struct{ fired <-chan struct{} }

func newBootTimer() bootTimer      { return bootTimer{} }
func (bootTimer) set(Instant) bool { return false }

// receiveCloseOnExec is [receive] for descriptors that a concurrent fork must not pass on.
func receiveCloseOnExec(socket int, data, control []byte) (n int, fds []int, truncated bool, err error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	n, fds, truncated, err = receive(socket, data, control, 0)
	for _, fd := range fds {
		syscall.CloseOnExec(fd)
	}
	return n, fds, truncated, err
}
