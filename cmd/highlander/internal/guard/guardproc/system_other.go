//go:build unix && !linux

package guardproc

import "golang.org/x/sys/unix"

// now does not use boottime.Now, which counts from the start of each process on these systems:
// highlander and the guard must mean the same moment.
func now() Instant {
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
