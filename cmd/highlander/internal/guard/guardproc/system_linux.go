package guardproc

import (
	"os"
	"syscall"
	"unsafe"

	"highlander/internal/sys/boottime"
)

// Now reads CLOCK_BOOTTIME, which is the same in all processes.
func Now() Instant { return Instant(boottime.Now()) }

// BecomeSubreaper makes this process a subreaper: a descendant whose parent exits becomes a child of
// this process instead of init. It fails under QEMU's user-mode emulation and older releases of gVisor.
func BecomeSubreaper() error {
	const setChildSubreaper = 36 // PR_SET_CHILD_SUBREAPER
	if _, _, errno := syscall.RawSyscall(syscall.SYS_PRCTL, setChildSubreaper, 1, 0); errno != 0 {
		return os.NewSyscallError("become a subreaper", errno)
	}
	return nil
}

// newTracker makes the guard a subreaper, and returns the matching tracker and a boot timer. If that
// fails, it returns a directTracker and a timer that cannot be set. The missing timer makes the guard
// poll, which a directTracker needs.
func newTracker() (tracker, bootTimer) {
	if BecomeSubreaper() != nil { // highlander has already logged a warning about this
		return &directTracker{}, bootTimer{}
	}
	return &subreaperTracker{}, newBootTimer()
}

// unblockSignals clears the signal mask of the calling thread, because the commands that the thread
// forks inherit the mask. Otherwise a signal that highlander's parent had blocked would never reach
// them.
func unblockSignals() {
	const setMask = 2 // SIG_SETMASK
	var none uint64
	_, _, _ = syscall.RawSyscall6(syscall.SYS_RT_SIGPROCMASK, setMask, uintptr(unsafe.Pointer(&none)), 0, unsafe.Sizeof(none), 0, 0)
}

// receiveCloseOnExec is like [receive], but sets close-on-exec on the descriptors atomically, so that a
// command that is forked at the same time does not inherit them.
func receiveCloseOnExec(socket int, data, control []byte) (n int, fds []int, truncated bool, err error) {
	return receive(socket, data, control, syscall.MSG_CMSG_CLOEXEC)
}
