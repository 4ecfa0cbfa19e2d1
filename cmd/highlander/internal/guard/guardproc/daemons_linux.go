package guardproc

import (
	"slices"
	"syscall"

	"highlander/internal/sys/proc"
)

// excludeDaemons moves each process in t.children that has left the command's Unix session to
// t.daemons, so that stopping the command does not affect it.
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
		p, _ := proc.Read(pid) // the name stays empty if /proc hides the process
		processes = append(processes, Process{PID: pid, Name: p.Name})
	}
	return processes
}

func (t *tree) includeDaemons() { t.children, t.daemons = append(t.children, t.daemons...), nil }
func (t *tree) detach()         { t.detached = true }

// disownShared removes from this run each child of the guard that may also belong to another run. The
// other runs remain its owners.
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

// sessionOf returns the Unix session ID of a process, or -1 on an error. It uses getsid(2), which also
// works if /proc hides the process.
func sessionOf(pid int) int {
	session, _, _ := syscall.RawSyscall(syscall.SYS_GETSID, uintptr(pid), 0, 0)
	return int(session)
}
