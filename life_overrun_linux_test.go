package highlander

import (
	"testing"
	"testing/synctest"
	"time"

	"highlander/internal/sys/boottime"
)

// Otherwise a busy machine would make a child overrun its time to stop in a test in virtual time.
func TestCountdownInVirtualTimeIgnoresRealTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		left := countdown(time.Second)
		for begin := boottime.Now(); boottime.Now()-begin < time.Millisecond; {
		}
		if got := left(); got != time.Second {
			t.Errorf("%v are left, want 1s", got)
		}
	})
}
