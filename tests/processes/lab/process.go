//go:build linux

package lab

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"highlander/internal/sys/proc"
)

// markEnv is an environment variable of all processes of a lab, by which the lab finds them.
const markEnv = "HIGHLANDER_LAB"

// childNamed finds the child of a process that has a name.
func childNamed(parent int, name string) (int, bool) {
	for _, p := range proc.Children(parent) {
		if p.Name == name {
			return p.PID, true
		}
	}
	return 0, false
}

// openChildren opens the children of a process, but those that end meanwhile.
func openChildren(parent int) (found targets) {
	for _, p := range proc.Children(parent) {
		if h, err := openHandle(p.PID); err == nil {
			found = append(found, h)
		}
	}
	return found
}

// handle is a process, not always a child of this one. Unlike a process id, it never
// stands for another process later.
type handle struct{ f *os.File }

func openHandle(pid int) (handle, error) {
	fd, err := unix.PidfdOpen(pid, unix.PIDFD_NONBLOCK)
	if err != nil {
		return handle{}, fmt.Errorf("process %d: %w", pid, err)
	}
	return handle{os.NewFile(uintptr(fd), "pidfd")}, nil
}

// signal sends a signal. It is no error if the process is gone.
func (h handle) signal(sig unix.Signal) error {
	raw, err := h.f.SyscallConn()
	if err != nil {
		return err
	}
	var sent error
	if err := raw.Control(func(fd uintptr) { sent = unix.PidfdSendSignal(int(fd), sig, nil, 0) }); err != nil {
		return err
	}
	if sent == unix.ESRCH {
		return nil
	}
	return sent
}

// wait returns when the process has ended.
func (h handle) wait() {
	raw, err := h.f.SyscallConn()
	if err != nil {
		return
	}
	// Ready for reading means ended.
	_ = raw.Read(func(fd uintptr) bool {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		return n > 0 || err != nil && err != unix.EINTR
	})
}

func (h handle) close() { h.f.Close() }

// watchEnd calls ended in another goroutine when a process has ended.
func watchEnd(pid int, ended func(at time.Duration)) {
	h, err := openHandle(pid)
	if err != nil {
		go ended(now())
		return
	}
	go func() {
		h.wait()
		at := now()
		h.close()
		ended(at)
	}()
}
