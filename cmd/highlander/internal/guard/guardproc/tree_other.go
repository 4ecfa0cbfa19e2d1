//go:build unix && !linux

package guardproc

import (
	"slices"
	"syscall"
)

// forest has the processes of all runs of a guard.
type forest struct{ trees []*tree }

// tree is a command and all it forks: its process group.
type tree struct {
	treeState
	forest *forest
}

func markChildren(RunID) {}

func fork(c Command, files []uintptr, _ Cgroup) launchResult {
	attr := &syscall.SysProcAttr{Setpgid: true, Credential: c.User.credential()}
	pid, err := syscall.ForkExec(c.Path, c.Args, &syscall.ProcAttr{Dir: c.Dir, Env: c.Env, Files: files, Sys: attr})
	return launchResult{pid: pid, err: err}
}

func (f *forest) add(RunID, Cgroup) *tree {
	t := &tree{forest: f}
	f.trees = append(f.trees, t)
	return t
}

// reap reaps the main processes that have ended.
func (f *forest) reap() {
	for _, t := range f.trees {
		if !t.hasLeader() {
			continue
		}
		var status syscall.WaitStatus
		if pid, _ := syscall.Wait4(t.leader, &status, syscall.WNOHANG, nil); pid == t.leader {
			t.onMainReaped(status)
		}
	}
}

func (t *tree) remove() {
	t.forest.trees = slices.DeleteFunc(t.forest.trees, func(other *tree) bool { return other == t })
}

func (t *tree) setLeader(pid int, _ Cgroup) { t.leader = pid }
func (t *tree) hasProcesses() bool          { return !t.ended || syscall.Kill(-t.leader, 0) != syscall.ESRCH }
func (t *tree) kill()                       { t.signalGroup(syscall.SIGKILL) }

func (t *tree) signalGroup(sig syscall.Signal) {
	if t.leader != 0 {
		_ = syscall.Kill(-t.leader, sig)
	}
}

// What has left the process group cannot be found.
func (t *tree) noteGroups()                    {}
func (t *tree) stopOrphans(syscall.Signal)     {}
func (t *tree) stopOtherGroups(syscall.Signal) {}
