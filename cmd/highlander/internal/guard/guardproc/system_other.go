//go:build unix && !linux

package guardproc

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// Now returns the current instant. It does not use boottime.Now, because on these systems that clock is
// relative to the start of each process, and highlander and the guard need a common clock.
func Now() Instant {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts) // cannot fail; on macOS this clock also runs during sleep
	return Instant(ts.Nano())
}

// newTracker returns a directTracker, because this system has no subreapers, and a timer that cannot be
// set.
func newTracker() (tracker, bootTimer) { return &directTracker{}, bootTimer{} }

// Members are the processes of a command that can be found on this system: the processes in its process
// group.
type Members struct {
	Leader int // the PID of the main process, which may have exited; also the process group ID
}

// Exist reports whether the command's process group still has a process.
func (m *Members) Exist() bool { return syscall.Kill(-m.Leader, 0) != syscall.ESRCH }

// Signal sends sig to the command's process group.
func (m *Members) Signal(sig syscall.Signal) { _ = syscall.Kill(-m.Leader, sig) }

func (*Members) list() []Process { return nil }

func fork(c Command, files []uintptr, _ Cgroup) launchResult {
	attr := &syscall.SysProcAttr{Setsid: true, Credential: c.User.credential()}
	pid, err := syscall.ForkExec(c.Path, c.Args, &syscall.ProcAttr{Dir: c.Dir, Env: c.Env, Files: files, Sys: attr})
	return launchResult{pid: pid, err: err}
}

func markChildren(RunID) {}
func unblockSignals()    {}

// bootTimer cannot be set and never fires on this system, because only Linux has timers on the boot
// clock.
type bootTimer struct{ fired <-chan struct{} }

func (bootTimer) set(Instant) bool { return false }

// receiveCloseOnExec is like [receive], but sets close-on-exec on the descriptors. It holds ForkLock,
// so that no command is forked before the flag is set and inherits them.
func receiveCloseOnExec(socket int, data, control []byte) (n int, fds []int, truncated bool, err error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	n, fds, truncated, err = receive(socket, data, control, 0)
	for _, fd := range fds {
		syscall.CloseOnExec(fd)
	}
	return n, fds, truncated, err
}
