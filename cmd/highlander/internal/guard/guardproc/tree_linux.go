package guardproc

import (
	"slices"
	"syscall"

	"highlander/internal/sys/proc"
)

// tree is a command and all it forks, as the guard sees them.
type tree struct {
	treeState
	forest   *forest
	children []int // of the guard: the main process, and the processes that have lost their parent

	// What tells its processes from those of other trees: see ownersOf.
	mark   uint64
	cgroup Cgroup
	groups map[int]bool // see noteGroups
	began  Instant

	told   map[int]bool // processes that got the stop signal
	killed bool         // the cgroup was killed once
}

// fork starts the main process. Call it on the main thread: the kernel kills the process when the
// thread that forked it ends.
func fork(c Command, files []uintptr, cgroup Cgroup) launchResult {
	sys := &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL, Credential: c.User.credential()}
	attr := &syscall.ProcAttr{Dir: c.Dir, Env: c.Env, Files: files, Sys: sys}
	if dir, err := syscall.Open(string(cgroup), syscall.O_RDONLY|syscall.O_CLOEXEC, 0); err == nil {
		defer func() { _ = syscall.Close(dir) }()
		sys.UseCgroupFD, sys.CgroupFD = true, dir
		if pid, err := syscall.ForkExec(c.Path, c.Args, attr); err == nil {
			return launchResult{pid: pid, cgroup: cgroup}
		}
		sys.UseCgroupFD = false // some cgroups can be made, but take no process
	}
	pid, err := syscall.ForkExec(c.Path, c.Args, attr)
	return launchResult{pid: pid, err: err}
}

// setLeader records the main process, and the cgroup that has taken it.
func (t *tree) setLeader(pid int, cgroup Cgroup) {
	t.leader, t.cgroup = pid, cgroup
	f := t.forest
	f.outdated = true // the start may have reaped children
	if status, reaped := f.early[pid]; reaped {
		t.onMainReaped(status)
		return
	}
	f.forget(pid)
	f.assign(pid, t)
}

// remove removes a tree that has no processes.
func (t *tree) remove() {
	f := t.forest
	f.trees = slices.DeleteFunc(f.trees, func(other *tree) bool { return other == t })
	if t.leader == 0 {
		f.outdated = true // the failed start has reaped its child
	}
}

// hasProcesses reports whether anything of the command may be left. The only tree of a guard does
// not depend on /proc for that.
func (t *tree) hasProcesses() bool {
	f := t.forest
	return f.hasChildren && (len(t.children) > 0 || len(f.trees) == 1 || f.outdated)
}

// currentChildren returns the children of the guard that belong to the tree.
func (t *tree) currentChildren() (children []proc.Process) {
	t.forest.list()
	for _, pid := range t.children {
		if p, ok := proc.Read(pid); ok {
			children = append(children, p)
		}
	}
	return children
}

// noteGroups returns the processes of the tree by their process groups, and remembers those groups.
// Call it before a signal: when su dies, only the group tells whose orphan its child is.
func (t *tree) noteGroups() map[int][]int {
	f := t.forest
	f.list()
	groups := map[int][]int{}
	for _, child := range t.children {
		for _, p := range f.family.Tree(child) {
			// A process that is being reaped has the group 0 or -1, and one that is starting the guard's.
			if p.Group <= 1 || p.Group == syscall.Getpgrp() {
				continue
			}
			groups[p.Group] = append(groups[p.Group], p.PID)
			if len(f.owners[child]) == 1 {
				t.groups[p.Group] = true
			}
		}
	}
	return groups
}

func (t *tree) prepareStop() { t.noteGroups() }

// signalGroup sends sig to the group of the main process. Once that process was reaped, another group
// may have its number, unless a child of the guard is still in the group.
func (t *tree) signalGroup(sig syscall.Signal) {
	if !t.ended || slices.ContainsFunc(t.currentChildren(), func(p proc.Process) bool { return p.Group == t.leader }) {
		_ = syscall.Kill(-t.leader, sig)
	}
}

// stopOrphans sends sig, once, to each child of the guard that has left the group.
func (t *tree) stopOrphans(sig syscall.Signal) {
	for _, p := range t.currentChildren() {
		if p.Group != t.leader && !t.told[p.PID] {
			t.told[p.PID] = true
			_ = syscall.Kill(p.PID, sig)
			_ = syscall.Kill(p.PID, syscall.SIGCONT)
		}
	}
}

// stopOtherGroups sends sig to each further process group that the command has made.
func (t *tree) stopOtherGroups(sig syscall.Signal) {
	for group, pids := range t.noteGroups() {
		for _, pid := range pids {
			t.told[pid] = true
		}
		if group != t.leader {
			_ = syscall.Kill(-group, sig)
			_ = syscall.Kill(-group, syscall.SIGCONT)
		}
	}
}

// kill kills the cgroup or, without one, all processes that it finds. Call kill again after each
// change, as it may have missed some.
func (t *tree) kill() {
	if t.cgroup.Kill() && !t.killed {
		t.killed = true
		return // what has left the cgroup is killed the next time
	}
	for group := range t.noteGroups() {
		_ = syscall.Kill(-group, syscall.SIGKILL)
	}
	if t.hasLeader() { // /proc may hide it
		_ = syscall.Kill(-t.leader, syscall.SIGKILL)
	}
	for _, pid := range t.children {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
}
