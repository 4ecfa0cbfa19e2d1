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

// maySignalOthers reports whether this process may send signals to the processes of other users.
func maySignalOthers() bool {
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	return err == nil && sets[0].Effective&(1<<unix.CAP_KILL) != 0
}

// becomeSubreaper makes this process a subreaper on the first call, and returns the same result on
// later calls. The result also tells whether guards are subreapers, because they make the same system
// call.
var becomeSubreaper = sync.OnceValue(guardproc.BecomeSubreaper)

// adoptOrphans makes this process a subreaper, so that it inherits the processes of a guard that dies.
// It logs a warning if the system refuses.
func adoptOrphans(log *slog.Logger) {
	if err := becomeSubreaper(); err != nil {
		log.Warn("this system lets a command's daemons escape; a process that leaves its session is never stopped", "error", err)
	}
}

// killCommand kills the cgroup of a command whose guard has died. If highlander is not a subreaper,
// killOrphans cannot find the command's processes, so killCommand also kills the command's Unix
// session.
func killCommand(mainPID int, c guardproc.Cgroup) {
	c.Kill()
	if becomeSubreaper() != nil {
		killMembers(mainPID)
	}
}

// killOrphans kills the processes that a dead guard has left behind, and returns when they have all
// ended. They become children of highlander, because it is a subreaper. killOrphans polls instead of
// blocking in wait, because one process that survives SIGKILL would then keep it from killing the
// others.
func killOrphans() {
	pauses := retry.Backoff{First: time.Millisecond, Max: guardproc.CheckInterval}
	for left := orphans(); len(left) > 0; left = orphans() {
		for _, p := range left {
			_ = unix.Kill(p.PID, unix.SIGKILL)
		}
		time.Sleep(pauses.Next())
		for _, p := range left {
			if reaped, _ := unix.Wait4(p.PID, nil, unix.WNOHANG, nil); reaped > 0 {
				pauses.Reset() // the children of the reaped process are now orphans, so look again soon
			}
		}
	}
}

// survivors returns the PID and name of each orphan that killOrphans is still waiting for.
func survivors() (left []guardproc.Process) {
	for _, p := range orphans() {
		left = append(left, guardproc.Process{PID: p.PID, Name: p.Name})
	}
	return left
}

// orphans returns the children of highlander that dead guards have left behind. It takes these to be
// all children except the guards and the processes in highlander's own Unix session.
func orphans() []proc.Process {
	session, _ := unix.Getsid(0) // it cannot fail for this process itself
	liveGuards.Lock()
	defer liveGuards.Unlock()
	return slices.DeleteFunc(proc.Children(os.Getpid()), func(p proc.Process) bool { return p.Session == session || liveGuards.pids[p.PID] })
}
