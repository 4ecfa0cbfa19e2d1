//go:build unix && !linux

package guardproc

import (
	"syscall"
)

// tree is a command and all it forks: its process group.
type tree struct {
	leader int  // main process and process group
	ended  bool // the main process was reaped
}

func startTree(c Command, files []uintptr, _ Cgroup) (*tree, error) {
	attr := &syscall.SysProcAttr{Setpgid: true, Credential: c.User.credential()}
	pid, _, err := syscall.StartProcess(c.Path, c.Args, &syscall.ProcAttr{Dir: c.Dir, Env: c.Env, Files: files, Sys: attr})
	return &tree{leader: pid}, err
}

// reap returns, once, how the main process ended, whether it has died now, and whether any
// process is left.
func (t *tree) reap() (exit *Exit, died, left bool) {
	if !t.ended {
		var status syscall.WaitStatus
		if pid, err := syscall.Wait4(t.leader, &status, syscall.WNOHANG, nil); err != nil || pid != t.leader {
			return nil, false, true
		}
		t.ended, exit = true, exitOf(status)
	}
	return exit, exit != nil, groupLives(t.leader)
}

func (t *tree) signalGroup(sig syscall.Signal) { _ = syscall.Kill(-t.leader, sig) }
func (t *tree) kill()                          { t.signalGroup(syscall.SIGKILL) }

// What has left the process group cannot be found.
func (t *tree) stopOrphans(syscall.Signal)     {}
func (t *tree) stopOtherGroups(syscall.Signal) {}

func groupLives(group int) bool { return syscall.Kill(-group, 0) != syscall.ESRCH }
