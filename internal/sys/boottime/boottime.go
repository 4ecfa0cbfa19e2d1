// Package boottime is the clock by which leases end. Go's own monotonic clock
// stands still while the machine is suspended (golang/go#24595), but the leases
// that others count on do not.
package boottime

import (
	"sync/atomic"
	"time"
)

var simulated atomic.Bool

// Now returns the time since a fixed moment, such as the boot of the machine.
// It never goes back, whoever sets the wall clock, and on Linux it runs on
// while the machine is suspended. On macOS it stands still meanwhile.
func Now() time.Duration {
	if simulated.Load() {
		return time.Duration(time.Now().UnixNano())
	}
	return now()
}

// Simulate makes [Now] follow [time.Now] for the rest of the process. It is for tests in the
// virtual time of package synctest, which does not reach the kernel's clock.
func Simulate() { simulated.Store(true) }
