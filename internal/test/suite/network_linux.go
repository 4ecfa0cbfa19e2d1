package suite

import (
	"os/exec"
	"runtime"
	"syscall"
	"testing"
)

// IsolateNetwork gives the calling goroutine, and the processes that it starts, a network with only a loopback
// interface. Tests of nodes without configuration need that, because such nodes join any other node on the
// machine. IsolateNetwork requires root.
func IsolateNetwork(t testing.TB) {
	t.Helper()
	Need(t, "lab", nil)
	runtime.LockOSThread() // never unlocked, so the thread ends with the goroutine
	Need(t, "lab", syscall.Unshare(syscall.CLONE_NEWNET))
	Need(t, "ip", exec.CommandContext(t.Context(), "ip", "link", "set", "lo", "up").Run())
}
