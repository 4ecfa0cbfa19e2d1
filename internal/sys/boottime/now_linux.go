package boottime

import (
	"syscall"
	"time"
	"unsafe"
)

// ClockID is CLOCK_BOOTTIME of clock_gettime(2), the clock that [Now] reads.
const ClockID = 7

func now() time.Duration {
	var ts syscall.Timespec
	// The clock exists since Linux 2.6.39, and the pointer is good: it cannot fail.
	_, _, _ = syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, ClockID, uintptr(unsafe.Pointer(&ts)), 0)
	return time.Duration(ts.Nano())
}
