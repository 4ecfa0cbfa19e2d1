package guardproc

import (
	"slices"
	"syscall"

	"highlander/internal/sys/proc"
)

// excludeDaemons sets aside the children that have left the session of the command.
func (t *tree) excludeDaemons() {
	if !t.tracker.hasChildren {
		return
	}
	t.tracker.list()
	t.children = slices.DeleteFunc(t.children, func(pid int) bool {
		isDaemon := sessionOf(pid) != t.leader
		if isDaemon {
			t.addDaemon(pid)
		}
		return isDaemon
	})
}

func (t *tree) addDaemon(pid int) {
	t.daemons = append(t.daemons, pid)
	t.sessions[sessionOf(pid)] = roleDaemon
}

func (t *tree) excludedDaemons() []Process { return describe(t.daemons) }

func (t *tree) roots() []Process {
	t.tracker.list()
	return describe(t.children)
}

func describe(pids []int) (processes []Process) {
	for _, pid := range pids {
		p, _ := proc.Read(pid) // /proc may hide it
		processes = append(processes, Process{PID: pid, Name: p.Name})
	}
	return processes
}

func (t *tree) includeDaemons() { t.children, t.daemons = append(t.children, t.daemons...), nil }
func (t *tree) detach()         { t.detached = true }

// disownShared leaves the children that may belong to other trees to those.
func (t *tree) disownShared() {
	tr := t.tracker
	tr.list()
	t.children = slices.DeleteFunc(t.children, func(pid int) bool {
		isShared := len(tr.owners[pid]) > 1
		if isShared {
			tr.owners[pid] = slices.DeleteFunc(tr.owners[pid], func(owner *tree) bool { return owner == t })
			delete(t.sessions, sessionOf(pid))
		}
		return isShared
	})
}

// sessionOf returns the session of a process, even if /proc hides it, or -1.
func sessionOf(pid int) int {
	session, _, _ := syscall.RawSyscall(syscall.SYS_GETSID, uintptr(pid), 0, 0)
	return int(session)
}
