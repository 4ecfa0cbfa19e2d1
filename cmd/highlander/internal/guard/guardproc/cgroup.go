//go:build unix

package guardproc

import (
	"os"
	"syscall"
)

// Cgroup is the directory of the control group in which a command and all its descendants run. Any
// process can leave its Unix session or its parent, but it needs permission to leave its cgroup. Cgroup
// is "" if highlander cannot create a cgroup, as on systems other than Linux.
//
// A cgroup is never reused for another run, because since Linux 6.15, a process that is started in a
// previously killed cgroup is killed as well.
type Cgroup string

// KillFile returns the path of cgroup.kill. Writing to that file kills all processes in the cgroup. It
// exists since Linux 5.14.
func (c Cgroup) KillFile() string { return string(c) + "/cgroup.kill" }

// Kill kills all processes in the cgroup, and reports whether it could.
func (c Cgroup) Kill() bool { return c != "" && os.WriteFile(c.KillFile(), []byte("1"), 0) == nil }

// Remove deletes the cgroup's directory. It has no effect while the cgroup has processes.
func (c Cgroup) Remove() { _ = syscall.Rmdir(string(c)) }
