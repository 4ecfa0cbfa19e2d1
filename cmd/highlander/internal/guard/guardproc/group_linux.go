package guardproc

import (
	"syscall"

	"highlander/internal/sys/proc"
)

// GroupWatch follows one process group.
type GroupWatch struct {
	member int // was alive at the last look, and spares reading all of /proc
}

// HasProcesses reports whether the group may still have a process that runs. Zombies do not count,
// because the first process of a container may never reap them.
func (w *GroupWatch) HasProcesses(group int) bool {
	if syscall.Kill(-group, 0) == syscall.ESRCH {
		return false
	}
	if p, ok := proc.Read(w.member); ok && p.Group == group && p.State != 'Z' {
		return true
	}

	hasZombies := false
	for _, p := range proc.All() {
		if p.Group == group && p.State != 'Z' {
			w.member = p.PID
			return true
		}
		hasZombies = hasZombies || p.Group == group
	}
	return !hasZombies // without any, /proc hides the group
}

// groupMembers returns the processes of a group that /proc shows.
func groupMembers(group int) (members []Process) {
	for _, p := range proc.All() {
		if p.Group == group && p.State != 'Z' {
			members = append(members, Process{PID: p.PID, Name: p.Name})
		}
	}
	return members
}
