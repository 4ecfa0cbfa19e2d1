//go:build unix

package guardproc

import (
	"os"
	"syscall"
)

// Cgroup is the directory of a control group in which a command runs, and with it
// everything it forks: a process leaves its session and its parents as it likes, but its
// cgroup only if it has the right to. It is "" if highlander cannot make a cgroup, as
// on other systems than Linux.
//
// Each command gets one of its own: since Linux 6.15, what is started in a cgroup that was
// killed once is killed as well.
type Cgroup string

// KillFile returns the file that kills the cgroup. Linux has it since 5.14.
func (c Cgroup) KillFile() string { return string(c) + "/cgroup.kill" }

// Kill kills all processes in the cgroup, and reports whether it could.
func (c Cgroup) Kill() bool { return c != "" && os.WriteFile(c.KillFile(), []byte("1"), 0) == nil }

// Remove removes the cgroup, unless it still has processes.
func (c Cgroup) Remove() { _ = syscall.Rmdir(string(c)) }
