package guardproc

import (
	"os"
	"slices"
	"syscall"

	"highlander/internal/sys/proc"
)

// tree is a command and all it forks, as the guard sees them: its children are the main
// process and every process that lost its parent.
type tree struct {
	cgroup Cgroup
	leader int          // main process and process group
	ended  bool         // the main process was reaped: another process may have its PID
	told   map[int]bool // processes that got the stop signal
	killed bool         // the cgroup was killed once
}

// startTree forks the command. Call it on the main thread: the kernel kills the command when the
// thread that forked it ends.
func startTree(c Command, files []uintptr, g Cgroup) (*tree, error) {
	t := &tree{cgroup: g, told: map[int]bool{}}
	attr := &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL, Credential: c.User.credential()}
	start := func() (err error) {
		t.leader, _, err = syscall.StartProcess(c.Path, c.Args, &syscall.ProcAttr{Dir: c.Dir, Env: c.Env, Files: files, Sys: attr})
		return err
	}
	if dir, err := os.Open(string(g)); err == nil {
		defer dir.Close()
		attr.UseCgroupFD, attr.CgroupFD = true, int(dir.Fd())
		if start() == nil {
			return t, nil
		}
		attr.UseCgroupFD, t.cgroup = false, "" // some cgroups can be made, but take no process
	}
	return t, start()
}

// reap reaps the children that have ended. It returns, once, how the main process ended,
// whether any process has died, and whether any is left.
func (t *tree) reap() (exit *Exit, died, left bool) {
	for {
		var status syscall.WaitStatus
		switch pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG, nil); {
		case err == syscall.EINTR:
		case err != nil: // no children
			return exit, died, false
		case pid == 0:
			return exit, died, true
		case pid == t.leader && !t.ended:
			t.ended, exit, died = true, exitOf(status), true
		default:
			died = true
		}
	}
}

// signalGroup sends sig to the process group. Once the main process was reaped, another group may
// have its number, unless a child of the guard is still in the group.
func (t *tree) signalGroup(sig syscall.Signal) {
	if !t.ended || slices.ContainsFunc(children(), func(p proc.Process) bool { return p.Group == t.leader }) {
		_ = syscall.Kill(-t.leader, sig)
	}
}

// stopOrphans sends sig, once, to each child of the guard that has left the group.
func (t *tree) stopOrphans(sig syscall.Signal) {
	for _, p := range children() {
		if p.Group != t.leader && !t.told[p.PID] {
			t.told[p.PID] = true
			_ = syscall.Kill(p.PID, sig)
			_ = syscall.Kill(p.PID, syscall.SIGCONT)
		}
	}
}

// stopOtherGroups sends sig to each further process group that the command has made.
func (t *tree) stopOtherGroups(sig syscall.Signal) {
	byParent := map[int][]proc.Process{}
	for _, p := range proc.All() {
		byParent[p.Parent] = append(byParent[p.Parent], p)
	}

	signaled := map[int]bool{t.leader: true}
	for queue := byParent[os.Getpid()]; len(queue) > 0; queue = queue[1:] {
		p := queue[0]
		queue = append(queue, byParent[p.PID]...)
		t.told[p.PID] = true
		if !signaled[p.Group] && p.Group > 1 { // the group of a process that is being reaped reads as 0 or -1
			signaled[p.Group] = true
			_ = syscall.Kill(-p.Group, sig)
			_ = syscall.Kill(-p.Group, syscall.SIGCONT)
		}
	}
}

// kill kills the cgroup or, without one, the process group and all children. Call kill again
// after each death: the guard inherits the children of the dead process.
func (t *tree) kill() {
	if t.cgroup.Kill() && !t.killed {
		t.killed = true
		return // what has left the cgroup is killed the next time
	}
	if !t.ended {
		_ = syscall.Kill(-t.leader, syscall.SIGKILL)
	}
	for _, p := range children() {
		_ = syscall.Kill(p.PID, syscall.SIGKILL)
	}
}

// children returns the children of this process.
func children() []proc.Process { return proc.Children(os.Getpid()) }
