package guard

import (
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"highlander/cmd/highlander/internal/guard/guardproc"
	"highlander/internal/base/retry"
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

// killCommand kills the cgroup of a command whose guard has died, and its session unless killOrphans
// will find that.
func killCommand(mainPID int, c guardproc.Cgroup) {
	c.Kill()
	if becomeSubreaper() != nil {
		killMembers(mainPID)
	}
}

// killOrphans kills the processes that a dead guard has left behind, which become children of this
// process. It waits for no single one, since that may outlive SIGKILL and would spare the others.
func killOrphans() {
	pauses := retry.Backoff{First: time.Millisecond, Max: guardproc.CheckInterval}
	for left := orphans(); len(left) > 0; left = orphans() {
		for _, p := range left {
			_ = unix.Kill(p.PID, unix.SIGKILL)
		}
		time.Sleep(pauses.Next())
		for _, p := range left {
			if reaped, _ := unix.Wait4(p.PID, nil, unix.WNOHANG, nil); reaped > 0 {
				pauses.Reset() // its children are next
			}
		}
	}
}

// survivors names the processes for which killOrphans waits.
func survivors() (left []guardproc.Process) {
	for _, p := range orphans() {
		left = append(left, guardproc.Process{PID: p.PID, Name: p.Name})
	}
	return left
}

// orphans returns the children of this process that are neither guards nor in its own session.
func orphans() []proc.Process {
	session, _ := unix.Getsid(0) // it cannot fail for this process itself
	liveGuards.Lock()
	defer liveGuards.Unlock()
	return slices.DeleteFunc(proc.Children(os.Getpid()), func(p proc.Process) bool { return p.Session == session || liveGuards.pids[p.PID] })
}
