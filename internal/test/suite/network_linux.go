package suite

import (
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// IsolateNetwork gives the calling goroutine, and the processes that it starts, a network with only a loopback
// interface. Nodes without configuration need that, because they join whoever is on the machine. It needs root.
func IsolateNetwork(t testing.TB) {
	t.Helper()
	Need(t, "lab", nil)
	runtime.LockOSThread() // never unlocked, so the thread ends with the goroutine
	Need(t, "lab", unix.Unshare(unix.CLONE_NEWNET))

	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	Must(t, err)
	defer func() { _ = unix.Close(socket) }()
	loopback, err := unix.NewIfreq("lo")
	Must(t, err)
	loopback.SetUint16(unix.IFF_UP)
	Must(t, unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, loopback))
}
