package guardproc

import (
	"syscall"

	"highlander/internal/sys/proc"
)

// Members are the processes of a command that can be found without a subreaper. On Linux they are its
// session, which includes the process groups that programs such as timeout create.
type Members struct {
	Leader    int // the main process, which need not exist any more
	lastAlive int // was alive at the last look, and spares reading all of /proc
}

// Exist reports whether a member may still run. Zombies do not count, because the first process of a
// container may never reap them.
func (m *Members) Exist() bool {
	if p, ok := proc.Read(m.lastAlive); ok && p.Session == m.Leader && p.State != 'Z' {
		return true
	}

	hasZombies := false
	for _, p := range m.read() {
		if p.State != 'Z' {
			m.lastAlive = p.PID
			return true
		}
		hasZombies = true
	}
	return !hasZombies && syscall.Kill(-m.Leader, 0) != syscall.ESRCH // /proc may hide them
}

// Signal sends sig to each process group of the session.
func (m *Members) Signal(sig syscall.Signal) {
	groups := map[int]bool{m.Leader: true}
	for _, p := range m.read() {
		if p.Group > 1 { // a process that is being reaped has the group 0 or -1
			groups[p.Group] = true
		}
	}
	for group := range groups {
		_ = syscall.Kill(-group, sig)
	}
}

func (m *Members) list() (running []Process) {
	for _, p := range m.read() {
		if p.State != 'Z' {
			running = append(running, Process{PID: p.PID, Name: p.Name})
		}
	}
	return running
}

func (m *Members) read() (members []proc.Process) {
	for _, p := range proc.All() {
		if p.Session == m.Leader {
			members = append(members, p)
		}
	}
	return members
}
