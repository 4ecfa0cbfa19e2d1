package guardproc

import (
	"slices"
	"syscall"

	"highlander/internal/sys/proc"
)

// subreaperTracker is the [tracker] of a guard that is a subreaper. It has one tree of processes for
// each run.
//
// Because the guard is a subreaper, every process of a run is a child of the guard, or a descendant of
// such a child. When a child dies, its own children become children of the guard, and it remains a
// zombie until the guard reaps it. So the guard first reaps, and then lists its children, including
// zombies. If none of the listed children belongs to a run, that run has no processes left, however
// fast they fork.
type subreaperTracker struct {
	trees  []*tree         // the processes of each run, in the order in which the runs were started
	owners map[int][]*tree // by the PID of a child of the guard, the runs to which it may belong

	// reapedDuringStart has the exit status of each child that was reaped while a command was starting.
	// The PID of that command is not known until the start returns, so any of these children may be its
	// main process.
	reapedDuringStart map[int]syscall.WaitStatus

	// ownersUncertain is true if a child was provisionally assigned to the command that is starting,
	// and may turn out to belong to another run.
	ownersUncertain bool

	hasChildren bool
	listIsStale bool        // a child may have died since the children were last listed successfully
	listed      bool        // the guard's children have been listed since it last reaped
	family      proc.Family // the reader of /proc that last listed the guard's children
}

func (tr *subreaperTracker) add(id RunID, cgroup Cgroup) processSet {
	if tr.owners == nil {
		tr.owners, tr.reapedDuringStart = map[int][]*tree{}, map[int]syscall.WaitStatus{}
	}
	clear(tr.reapedDuringStart)
	t := &tree{tracker: tr, cgroup: cgroup, mark: markOf(id), began: Now(), signaled: map[int]bool{}, sessions: map[int]role{}}
	tr.trees = append(tr.trees, t)
	return t
}

// endStart is called when the start of t's command has succeeded or failed. It undoes the provisional
// assignment of children to t, so that the next call of list determines their owners again.
func (tr *subreaperTracker) endStart(t *tree) {
	for _, pid := range slices.Clone(t.children) {
		tr.forget(pid)
	}
	// The list of the guard's children must be read again too, because the main thread may have reaped
	// children during the start.
	tr.ownersUncertain, tr.listIsStale = false, true
}

func (tr *subreaperTracker) reap() {
	for _, t := range tr.trees {
		t.changed = t.exit != nil
	}
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG, nil)
		if pid > 0 {
			tr.onReaped(pid, status)
		} else if err != syscall.EINTR {
			tr.hasChildren = err == nil
			break
		}
	}

	tr.listed = false
	if tr.listIsStale && tr.hasChildren {
		for _, t := range tr.list() {
			t.changed = true
		}
	}
}

func (tr *subreaperTracker) onReaped(pid int, status syscall.WaitStatus) {
	for _, t := range tr.trees {
		if t.leader == 0 {
			tr.reapedDuringStart[pid] = status
		} else if t.leader == pid && !t.ended {
			t.onMainReaped(status)
		}
	}
	tr.forget(pid)
	tr.listIsStale = true
}

// list reads the guard's current children, and assigns each new child to the trees to which it may
// belong. It returns the trees that got a new child. Only the first call after each reap does anything.
func (tr *subreaperTracker) list() (grown []*tree) {
	if tr.listed {
		return nil
	}
	tr.listed, tr.family = true, proc.Family{}
	children := tr.family.Own()
	// If the guard does have children, an empty list means that /proc cannot be read. So try again
	// after the next reap.
	tr.listIsStale = len(children) == 0

	// A child can disappear without passing through onReaped, because syscall.ForkExec on the main
	// thread reaps the child of a failed start itself.
	wasReaped := func(pid int) bool { return syscall.Kill(pid, 0) == syscall.ESRCH }
	for pid := range tr.owners {
		if !slices.Contains(children, pid) && wasReaped(pid) {
			tr.forget(pid)
		}
	}
	for _, pid := range children {
		if tr.owners[pid] != nil {
			continue
		}
		owners := ownersOf(pid, tr.trees)
		if wasReaped(pid) {
			continue
		}
		// This child may be the main process of the command that is starting, whose PID is not known
		// yet. Assign it to that command alone for now, because a child with several owners would be
		// treated as a daemon.
		if i := slices.IndexFunc(owners, func(t *tree) bool { return t.leader == 0 }); i >= 0 && len(owners) > 1 {
			owners, tr.ownersUncertain = owners[i:i+1], true
		}
		tr.assign(pid, owners...)
		grown = append(grown, owners...)
	}
	return grown
}

// assign records that the guard's child pid belongs to owners. A child with several owners becomes a
// daemon of each, so that it is not stopped when just one of those runs ends.
func (tr *subreaperTracker) assign(pid int, owners ...*tree) {
	tr.owners[pid] = owners
	session := sessionOf(pid)
	for _, t := range owners {
		isDaemon := len(owners) > 1 || t.sessions[session] == roleDaemon
		if isDaemon && !t.detached {
			t.addDaemon(pid)
			continue
		}
		t.children = append(t.children, pid)
		// Record the child's Unix session only after the command has started. Before that, the child
		// may not have called setsid yet, and would still be in the guard's session.
		if t.leader != 0 {
			t.sessions[session] = roleCommand
		}
	}
}

func (tr *subreaperTracker) forget(pid int) {
	isIt := func(child int) bool { return child == pid }
	for _, t := range tr.owners[pid] {
		t.children, t.daemons = slices.DeleteFunc(t.children, isIt), slices.DeleteFunc(t.daemons, isIt)
		t.changed = true
	}
	delete(tr.owners, pid)
}
