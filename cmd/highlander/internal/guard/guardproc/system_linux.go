package guardproc

import (
	"os"
	"syscall"
	"unsafe"

	"highlander/internal/sys/boottime"
)

// Now reads CLOCK_BOOTTIME, which is the same in all processes.
func Now() Instant { return Instant(boottime.Now()) }

// BecomeSubreaper makes this process, instead of init, the parent of descendants that lose theirs.
// QEMU's emulation of programs refuses that, and so do older releases of gVisor.
func BecomeSubreaper() error {
	const setChildSubreaper = 36 // PR_SET_CHILD_SUBREAPER
	if _, _, errno := syscall.RawSyscall(syscall.SYS_PRCTL, setChildSubreaper, 1, 0); errno != 0 {
		return os.NewSyscallError("become a subreaper", errno)
	}
	return nil
}

// newTracker makes the guard a subreaper if it can. Otherwise it returns no boot timer, so that the
// guard polls.
func newTracker() (tracker, bootTimer) {
	if BecomeSubreaper() != nil { // highlander has warned of that
		return &directTracker{}, bootTimer{}
	}
	return &subreaperTracker{}, newBootTimer()
}

// unblockSignals clears the signal mask of this thread, which the commands that it forks inherit.
// A signal that highlander's parent happened to block would never reach them.
func unblockSignals() {
	const setMask = 2 // SIG_SETMASK
	var none uint64
	_, _, _ = syscall.RawSyscall6(syscall.SYS_RT_SIGPROCMASK, setMask, uintptr(unsafe.Pointer(&none)), 0, unsafe.Sizeof(none), 0, 0)
}

// receiveCloseOnExec is [receive] for descriptors that a concurrent fork must not pass on.
func receiveCloseOnExec(socket int, data, control []byte) (n int, fds []int, truncated bool, err error) {
	return receive(socket, data, control, syscall.MSG_CMSG_CLOEXEC)
}
