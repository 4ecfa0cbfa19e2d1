//go:build unix && !linux

package guard

import (
	"log/slog"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const bootClock = unix.CLOCK_MONOTONIC // on darwin it runs on in sleep

func becomeSubreaper() error { return nil }
func maySignalOthers() bool  { return syscall.Geteuid() == 0 }

// cgroup exists on Linux only.
type cgroup string

func newCgroup(*slog.Logger) cgroup { return "" }
func (cgroup) remove()              {}

// tree is a command and all it forks: its process group.
type tree struct {
	leader int  // main process and process group
	ended  bool // the main process was reaped
}

func startTree(c Command, files []uintptr, _ cgroup) (*tree, error) {
	attr := &syscall.SysProcAttr{Setpgid: true, Credential: c.User.credential()}
	pid, _, err := syscall.StartProcess(c.Path, c.Args, &syscall.ProcAttr{Dir: c.Dir, Env: c.Env, Files: files, Sys: attr})
	return &tree{leader: pid}, err
}

// reap returns, once, how the main process ended, whether it has died now, and whether any
// process is left.
func (t *tree) reap() (exit *Exit, died, left bool) {
	if !t.ended {
		var status unix.WaitStatus
		if pid, err := unix.Wait4(t.leader, &status, unix.WNOHANG, nil); err != nil || pid != t.leader {
			return nil, false, true
		}
		t.ended, exit = true, exitOf(status)
	}
	return exit, exit != nil, groupLives(t.leader)
}

func (t *tree) signalGroup(sig syscall.Signal) { _ = unix.Kill(-t.leader, sig) }
func (t *tree) kill()                          { t.signalGroup(unix.SIGKILL) }

// What has left the process group cannot be found.
func (t *tree) stopOrphans(syscall.Signal)     {}
func (t *tree) stopOtherGroups(syscall.Signal) {}

// endOrphans ends the process group of the command of a guard that died.
func endOrphans(group int, _ cgroup) {
	for group != 0 && groupLives(group) {
		_ = unix.Kill(-group, unix.SIGKILL)
		time.Sleep(10 * time.Millisecond)
	}
}

func groupLives(group int) bool { return unix.Kill(-group, 0) != unix.ESRCH }
