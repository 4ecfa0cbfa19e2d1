package guardproc

import (
	"slices"
	"syscall"

	"highlander/internal/sys/proc"
)

// tree is the [processSet] of one run in a guard that is a subreaper.
//
// It records only direct children of the guard: the main process, and orphans that the guard has
// inherited. Their descendants belong to the tree too, and are looked up in /proc when needed.
type tree struct {
	treeState
	tracker  *subreaperTracker
	children []int // the guard's children that belong to this run, except those in daemons
	daemons  []int // the guard's children that are daemons of this run; not signaled or waited for
	detached bool  // only daemons are left; they are now in children, and daemons stays empty

	// ownersOf compares a process with these fields to decide whether it belongs to this run.
	mark     uint64
	cgroup   Cgroup
	sessions map[int]role // the Unix sessions in which the run's processes were seen
	began    Instant

	signaled map[int]bool // the PIDs of processes that have been sent the stop signal
	killed   bool         // the cgroup has been killed at least once
}

// role says whether the processes of a Unix session are daemons of a tree, or its ordinary processes.
// It is zero for a session in which the tree has had no process.
type role uint8

const (
	roleCommand role = iota + 1
	roleDaemon
)

// fork starts the main process of a command. As under cron and systemd, the process leads a new Unix
// session. Call fork on the main thread, because the kernel kills the process when the thread that
// forked it exits.
func fork(c Command, files []uintptr, cgroup Cgroup) launchResult {
	sys := &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL, Credential: c.User.credential()}
	attr := &syscall.ProcAttr{Dir: c.Dir, Env: c.Env, Files: files, Sys: sys}
	if dir, err := syscall.Open(string(cgroup), syscall.O_RDONLY|syscall.O_CLOEXEC, 0); err == nil {
		defer func() { _ = syscall.Close(dir) }()
		sys.UseCgroupFD, sys.CgroupFD = true, dir
		if pid, err := syscall.ForkExec(c.Path, c.Args, attr); err == nil {
			return launchResult{pid: pid, cgroup: cgroup}
		}
		// Try again without the cgroup, because some cgroups can be created but do not accept
		// processes.
		sys.UseCgroupFD = false
	}
	pid, err := syscall.ForkExec(c.Path, c.Args, attr)
	return launchResult{pid: pid, err: err}
}

// setLeader records the PID of the main process after its start, and the cgroup in which it runs, if
// any.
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

// remove tells the tracker to forget this run, which must have no processes left.
func (t *tree) remove() {
	tr := t.tracker
	if t.leader == 0 {
		tr.endStart(t)
	}
	tr.trees = slices.DeleteFunc(tr.trees, func(other *tree) bool { return other == t })
}

// hasProcesses reports whether the tree may still have processes, not counting excluded daemons. If the
// guard has children whose owners are not known for certain, it reports true. If this is the guard's
// only tree and has no excluded daemons, every child of the guard belongs to it, so the answer does not
// depend on /proc.
func (t *tree) hasProcesses() bool {
	tr := t.tracker
	ownsAll := len(tr.trees) == 1 && len(t.daemons) == 0
	return tr.hasChildren && (len(t.children) > 0 || ownsAll || tr.listIsStale || tr.ownersUncertain)
}

// processes returns the PID and name of each process of the run, except its excluded daemons.
func (t *tree) processes() (all []Process) {
	t.tracker.list()
	for _, child := range t.children {
		family := t.tracker.family.Tree(child)
		if family == nil { // /proc hides this child, so only its PID is known
			all = append(all, Process{PID: child})
		}
		for _, p := range family {
			all = append(all, Process{PID: p.PID, Name: p.Name})
		}
	}
	return all
}

// currentChildren refreshes t.children, the run's processes that are direct children of the guard, and
// returns what /proc says about each of them.
func (t *tree) currentChildren() (children []proc.Process) {
	t.tracker.list()
	for _, pid := range t.children {
		if p, ok := proc.Read(pid); ok {
			children = append(children, p)
		}
	}
	return children
}

// scanGroups returns the PIDs of the tree's processes by process group, and records their Unix sessions
// in t.sessions. Call it before sending a signal, because the signal can create orphans. For example,
// when su dies, its child has lost the run's mark (see markOf), and only the recorded session may show
// that the child belongs to this tree.
func (t *tree) scanGroups() map[int][]int {
	tr := t.tracker
	tr.list()
	groups := map[int][]int{}
	for _, child := range t.children {
		for _, p := range tr.family.Tree(child) {
			// Skip groups that must not be signaled. A process that is being reaped has the group 0 or
			// -1, and a process that is still starting is in the guard's own group.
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

// signalGroup sends sig to the process group of the main process. After the main process has been
// reaped, an unrelated group could reuse the ID. So the signal is then sent only if one of the tree's
// children is still in the group.
func (t *tree) signalGroup(sig syscall.Signal) {
	if !t.ended || slices.ContainsFunc(t.currentChildren(), func(p proc.Process) bool { return p.Group == t.leader }) {
		_ = syscall.Kill(-t.leader, sig)
	}
}

// stopOrphans sends sig to each process in t.children that is outside the main process's group, and so
// is not reached by signalGroup. No process gets the signal twice.
func (t *tree) stopOrphans(sig syscall.Signal) {
	for _, p := range t.currentChildren() {
		if p.Group != t.leader && !t.signaled[p.PID] {
			t.signaled[p.PID] = true
			_ = syscall.Kill(p.PID, sig)
			_ = syscall.Kill(p.PID, syscall.SIGCONT)
		}
	}
}

// stopOtherGroups sends sig to every process group of the run except the group of the main process.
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

// kill sends SIGKILL to the tree's processes. It kills the whole cgroup if there is one, unless the
// cgroup also has excluded daemons, which must survive. Otherwise, and on repeated calls, it kills each
// process that it can find. It can miss a process that is forked meanwhile, so call it again whenever
// the tree has changed.
func (t *tree) kill() {
	if len(t.daemons) == 0 && t.cgroup.Kill() && !t.killed {
		t.killed = true
		return // the next call also kills processes that have left the cgroup
	}
	for group := range t.scanGroups() {
		_ = syscall.Kill(-group, syscall.SIGKILL)
	}
	if t.hasLeader() { // scanGroups misses the main process if /proc hides it
		_ = syscall.Kill(-t.leader, syscall.SIGKILL)
	}
	for _, pid := range t.children {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
}
