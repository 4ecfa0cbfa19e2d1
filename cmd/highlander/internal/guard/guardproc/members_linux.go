package guardproc

import (
	"syscall"

	"highlander/internal/sys/proc"
)

// Members are the processes of a command that can be found without being a subreaper. On Linux, these
// are all processes in the command's Unix session. That includes the additional process groups that
// programs such as timeout(1) create.
type Members struct {
	Leader    int // the PID of the main process, which may have exited; also the session ID
	lastAlive int // a process that Exist last saw alive; checked first, to avoid reading all of /proc
}

// Exist reports whether any process of the command's Unix session may still be running. Zombies do not
// count, because PID 1 of a container may never reap them.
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
	// If /proc shows no process of the session at all, it may be hiding them, so probe the process
	// group with signal 0.
	return !hasZombies && syscall.Kill(-m.Leader, 0) != syscall.ESRCH
}

// Signal sends sig to each process group of the session.
func (m *Members) Signal(sig syscall.Signal) {
	groups := map[int]bool{m.Leader: true}
	for _, p := range m.read() {
		if p.Group > 1 { // skips a process that is being reaped, whose group is 0 or -1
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
