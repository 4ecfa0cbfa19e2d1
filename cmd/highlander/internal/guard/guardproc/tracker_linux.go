package guardproc

import (
	"slices"
	"syscall"

	"highlander/internal/sys/proc"
)

// forest has the processes of all runs of a guard.
//
// The guard is a subreaper, so every process of a run is a child of the guard or descends from one.
// A child that dies passes its own children to the guard, and stays a zombie until the guard reaps
// it. So the guard first reaps, and then lists its children, zombies included: a run that owns none
// of them has no process left, however fast it forks.
type subreaperTracker struct {
	trees  []*tree         // in the order of their starts
	owners map[int][]*tree // of each known child of the guard: see ownersOf

	// early has the children that were reaped during a start. One may turn out to be the main process.
	reapedDuringStart map[int]syscall.WaitStatus

	// undecided says that the tree that is starting has children that may turn out to be another's.
	ownersUncertain bool

	hasChildren bool
	listIsStale bool        // a child may have died since the last complete list
	listed      bool        // the children have been listed since the last reap
	family      proc.Family // of that list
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

// endStart has the next list find the owners of the children that were given to t during its start.
func (tr *subreaperTracker) endStart(t *tree) {
	for _, pid := range slices.Clone(t.children) {
		tr.forget(pid)
	}
	tr.ownersUncertain, tr.listIsStale = false, true // the start may also have reaped children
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

// list finds the owners of new children, and returns them. It does so at most once after each reap.
func (tr *subreaperTracker) list() (grown []*tree) {
	if tr.listed {
		return nil
	}
	tr.listed, tr.family = true, proc.Family{}
	children := tr.family.Own()
	tr.listIsStale = len(children) == 0 // if the guard has children, /proc cannot be read

	// The main thread reaps the child of a failed start by itself.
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
		// A command that is starting is unknown by its PID, and must not pass for a daemon of others.
		if i := slices.IndexFunc(owners, func(t *tree) bool { return t.leader == 0 }); i >= 0 && len(owners) > 1 {
			owners, tr.ownersUncertain = owners[i:i+1], true
		}
		tr.assign(pid, owners...)
		grown = append(grown, owners...)
	}
	return grown
}

// assign gives a child to its owners. If there are several, it is a daemon of each, so that the end
// of one run spares it.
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
		if t.leader != 0 { // otherwise the child may still be in the guard's session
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
