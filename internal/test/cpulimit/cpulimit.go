// Package cpulimit limits the CPU time of processes with a cgroup, as a container runtime does,
// or measures what they use. It needs Linux, and the right to create cgroups.
package cpulimit

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

const period = 100 * time.Millisecond

// Group is a cgroup with a CPU limit.
type Group struct {
	dir string
}

// New creates a group whose processes share so many CPUs, at least 0.01.
func New(cpus float64) (*Group, error) {
	quota := time.Duration(cpus * float64(period)).Microseconds()
	root, file, limit := "/sys/fs/cgroup", "cpu.max", fmt.Sprint(quota, period.Microseconds())
	if _, err := os.Stat("/sys/fs/cgroup/cpu/cpu.cfs_quota_us"); err == nil { // cgroup v1, whose default period is the same
		root, file, limit = "/sys/fs/cgroup/cpu", "cpu.cfs_quota_us", fmt.Sprint(quota)
	}

	g, err := newGroup(root)
	if err != nil {
		return nil, err
	}
	if err := write(filepath.Join(g.dir, file), limit); err != nil {
		return nil, errors.Join(err, g.Close())
	}
	return g, nil
}

func newGroup(parent string) (*Group, error) {
	dir, err := os.MkdirTemp(parent, "highlander-test-")
	if err != nil {
		return nil, err
	}
	return &Group{dir: dir}, nil
}

// Add moves a process into the group.
func (g *Group) Add(pid int) error {
	return write(filepath.Join(g.dir, "cgroup.procs"), strconv.Itoa(pid))
}

// Close moves the remaining processes to the parent cgroup, and removes the group.
func (g *Group) Close() (err error) {
	// A process may fork meanwhile, and one that is exiting cannot be moved.
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		pids, _ := os.ReadFile(filepath.Join(g.dir, "cgroup.procs")) // Remove reports what matters
		for _, pid := range strings.Fields(string(pids)) {
			_ = write(filepath.Join(g.dir, "..", "cgroup.procs"), pid)
		}
		if err = os.Remove(g.dir); err == nil || errors.Is(err, os.ErrNotExist) {
			return nil
		}
	}
	return err
}

// write writes to a file that must exist: outside a cgroup file system, there is none.
func write(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}
