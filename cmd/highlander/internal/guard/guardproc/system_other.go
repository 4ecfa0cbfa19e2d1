//go:build unix && !linux

package guardproc

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// Now returns the current instant. It does not use boottime.Now, which each process derives
// from its own start on these systems: highlander and the guard must mean the same moment.
func Now() Instant {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts) // it cannot fail, and on darwin it runs on in sleep
	return Instant(ts.Nano())
}

// newTracker returns the only tracker of systems that have no subreapers.
func newTracker() (tracker, bootTimer) { return &groupTracker{}, bootTimer{} }

// GroupWatch follows one process group.
type GroupWatch struct{}

// HasProcesses reports whether the group still has a process.
func (*GroupWatch) HasProcesses(group int) bool { return syscall.Kill(-group, 0) != syscall.ESRCH }

func groupMembers(int) []Process { return nil }

func fork(c Command, files []uintptr, _ Cgroup) launchResult {
	attr := &syscall.SysProcAttr{Setsid: true, Credential: c.User.credential()}
	pid, err := syscall.ForkExec(c.Path, c.Args, &syscall.ProcAttr{Dir: c.Dir, Env: c.Env, Files: files, Sys: attr})
	return launchResult{pid: pid, err: err}
}

func markChildren(RunID) {}
func unblockSignals()    {}

// bootTimer cannot be set, and never fires: only Linux has timers on the boot clock.
type bootTimer struct{ fired <-chan struct{} }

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
