package guard

import (
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"highlander/cmd/highlander/internal/guard/guardproc"
	"highlander/internal/sys/proc"
)

// maySignalOthers reports whether this process may signal those of other users.
func maySignalOthers() bool {
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	return err == nil && sets[0].Effective&(1<<unix.CAP_KILL) != 0
}

// becomeSubreaper makes this process a subreaper at its first call. A guard gets the same result.
var becomeSubreaper = sync.OnceValue(guardproc.BecomeSubreaper)

// adoptOrphans makes this process a subreaper, or warns that it cannot.
func adoptOrphans(log *slog.Logger) {
	if err := becomeSubreaper(); err != nil {
		log.Warn("this system lets a command's daemons escape; a process that leaves its session is never stopped", "error", err)
	}
}

// killCommand kills the cgroup of a command whose guard has died, and its session unless endOrphans
// will find that.
func killCommand(group int, c guardproc.Cgroup) {
	c.Kill()
	if becomeSubreaper() != nil {
		killMembers(group)
	}
}

// endOrphans kills the processes that a dead guard has left behind, which become children
// of this process.
func endOrphans() {
	for {
		left := orphans()
		if len(left) == 0 {
			return
		}
		// Waiting for a process that may not be signaled would spare the children of the others.
		killed := slices.DeleteFunc(left, func(p proc.Process) bool { return unix.Kill(p.PID, unix.SIGKILL) == unix.EPERM && p.State != 'Z' })
		if len(killed) == 0 {
			time.Sleep(guardproc.CheckInterval)
		}
		for _, p := range killed {
			if child, err := os.FindProcess(p.PID); err == nil {
				_, _ = child.Wait()
			}
		}
	}
}

// orphans returns the children of this process that are neither guards nor in its own session.
func orphans() []proc.Process {
	session, _ := unix.Getsid(0) // it cannot fail for this process itself
	guards.Lock()
	defer guards.Unlock()
	return slices.DeleteFunc(proc.Children(os.Getpid()), func(p proc.Process) bool { return p.Session == session || guards.pids[p.PID] })
}
