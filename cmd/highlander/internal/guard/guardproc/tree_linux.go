package guardproc

import (
	"slices"
	"syscall"

	"highlander/internal/sys/proc"
)

// tree is a command and all it forks, as the guard sees them.
//
// It consists of children of the guard, with their descendants: the main process, and the processes
// that have lost their parent.
type tree struct {
	treeState
	tracker  *subreaperTracker
	children []int
	daemons  []int // set aside
	detached bool  // children has the daemons, and none are set aside any more

	// What tells its processes from those of other trees: see ownersOf.
	mark     uint64
	cgroup   Cgroup
	sessions map[int]role // in which its processes were seen
	began    Instant

	signaled map[int]bool // processes that got the stop signal
	killed   bool         // the cgroup was killed once
}

// role is what the processes of a session are to a tree. It is zero for an unknown session.
type role uint8

const (
	roleCommand role = iota + 1
	roleDaemon
)

// fork starts the main process. Call it on the main thread: the kernel kills the process when the
// thread that forked it ends. As under cron and systemd, the process leads a session.
func fork(c Command, files []uintptr, cgroup Cgroup) launchResult {
	sys := &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL, Credential: c.User.credential()}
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
	tr := t.tracker
	tr.endStart(t)
	t.leader, t.cgroup, t.sessions[pid] = pid, cgroup, roleCommand
	if status, reaped := tr.reapedDuringStart[pid]; reaped {
		t.onMainReaped(status)
		return
	}
	tr.forget(pid)
	tr.assign(pid, t)
}

// remove removes a tree that has no processes.
func (t *tree) remove() {
	tr := t.tracker
	if t.leader == 0 {
		tr.endStart(t)
	}
	tr.trees = slices.DeleteFunc(tr.trees, func(other *tree) bool { return other == t })
}

// hasProcesses reports whether anything of the command may be left. The only tree of a guard does
// not depend on /proc for that.
func (t *tree) hasProcesses() bool {
	tr := t.tracker
	ownsAll := len(tr.trees) == 1 && len(t.daemons) == 0
	return tr.hasChildren && (len(t.children) > 0 || ownsAll || tr.listIsStale || tr.ownersUncertain)
}

// processes returns all processes of the tree.
func (t *tree) processes() (all []Process) {
	t.tracker.list()
	for _, child := range t.children {
		family := t.tracker.family.Tree(child)
		if family == nil { // /proc hides it
			all = append(all, Process{PID: child})
		}
		for _, p := range family {
			all = append(all, Process{PID: p.PID, Name: p.Name})
		}
	}
	return all
}

// currentChildren returns the children of the guard that belong to the tree.
func (t *tree) currentChildren() (children []proc.Process) {
	t.tracker.list()
	for _, pid := range t.children {
		if p, ok := proc.Read(pid); ok {
			children = append(children, p)
		}
	}
	return children
}

// scanGroups returns the processes of the tree by their process groups, and remembers their sessions.
// Call it before a signal: when su dies, only the session tells whose orphan its child is.
func (t *tree) scanGroups() map[int][]int {
	tr := t.tracker
	tr.list()
	groups := map[int][]int{}
	for _, child := range t.children {
		for _, p := range tr.family.Tree(child) {
			// A process that is being reaped has the group 0 or -1, and one that is starting the guard's.
			if p.Group <= 1 || p.Group == syscall.Getpgrp() {
				continue
			}
			groups[p.Group] = append(groups[p.Group], p.PID)
			t.sessions[p.Session] = roleCommand
		}
	}
	return groups
}

func (t *tree) prepareStop() { t.scanGroups() }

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
		if p.Group != t.leader && !t.signaled[p.PID] {
			t.signaled[p.PID] = true
			_ = syscall.Kill(p.PID, sig)
			_ = syscall.Kill(p.PID, syscall.SIGCONT)
		}
	}
}

// stopOtherGroups sends sig to each further process group that the command has made.
func (t *tree) stopOtherGroups(sig syscall.Signal) {
	for group, pids := range t.scanGroups() {
		for _, pid := range pids {
			t.signaled[pid] = true
		}
		if group != t.leader {
			_ = syscall.Kill(-group, sig)
			_ = syscall.Kill(-group, syscall.SIGCONT)
		}
	}
}

// kill kills the cgroup or, without one, all processes that it finds. Call kill again after each
// change, as it may have missed some. A cgroup with daemons that are set aside is of no use here.
func (t *tree) kill() {
	if len(t.daemons) == 0 && t.cgroup.Kill() && !t.killed {
		t.killed = true
		return // what has left the cgroup is killed the next time
	}
	for group := range t.scanGroups() {
		_ = syscall.Kill(-group, syscall.SIGKILL)
	}
	if t.hasLeader() { // /proc may hide it
		_ = syscall.Kill(-t.leader, syscall.SIGKILL)
	}
	for _, pid := range t.children {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
}
