package guardproc

import (
	"syscall"
	"unsafe"

	"highlander/internal/sys/boottime"
)

// bootTimer is a timer on the boot clock: see timerfd_create(2). Unlike a Go timer, it counts the
// time for which the machine is suspended. The zero value cannot be set and never fires.
type bootTimer struct {
	fd    uintptr
	fired <-chan struct{} // signaled when the timer expires, and sometimes spuriously
}

// newBootTimer returns a timer that stays open until the process exits. It returns the zero value if
// the kernel or a sandbox refuses to create a timer.
func newBootTimer() bootTimer {
	fd, _, errno := syscall.RawSyscall(syscall.SYS_TIMERFD_CREATE, boottime.ClockID, syscall.O_CLOEXEC, 0)
	if errno != 0 {
		return bootTimer{}
	}
	return bootTimer{fd: fd, fired: watchReadable(int(fd))}
}

// set makes the timer fire at the given instant, replacing any earlier setting, and reports whether it
// succeeded.
func (t bootTimer) set(at Instant) bool {
	if t.fired == nil {
		return false
	}
	const absolute = 1 // TFD_TIMER_ABSTIME
	spec := struct{ interval, value syscall.Timespec }{value: syscall.NsecToTimespec(int64(at))}
	_, _, errno := syscall.RawSyscall6(syscall.SYS_TIMERFD_SETTIME, t.fd, absolute, uintptr(unsafe.Pointer(&spec)), 0, 0, 0)
	return errno == 0
}
