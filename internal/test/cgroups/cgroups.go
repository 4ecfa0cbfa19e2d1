// Package cgroups limits, measures and freezes processes with cgroups of version 1 or 2, as a
// container runtime does. It needs Linux, and the right to create cgroups.
package cgroups

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	mount  = "/sys/fs/cgroup"
	period = 100 * time.Millisecond // of a CPU limit; the default of version 1
)

// Group is a new cgroup.
type Group struct {
	dir  string
	home string // takes the processes that are left at Close
}

// isV2 reports whether this machine has version 2 alone.
func isV2() bool {
	_, err := os.Stat(mount + "/cgroup.controllers")
	return err == nil
}

// LimitCPU creates a group whose processes share so many CPUs, at least 0.01. The group has a
// hundred times the usual weight, because on a busy machine it would otherwise get less than its limit.
func LimitCPU(cpus float64) (*Group, error) {
	quota := time.Duration(cpus * float64(period)).Microseconds()
	if isV2() {
		return newGroupWith("cpu", map[string]string{"cpu.max": fmt.Sprint(quota, period.Microseconds()), "cpu.weight": "10000"})
	}
	return newGroupWith("cpu", map[string]string{"cpu.cfs_quota_us": fmt.Sprint(quota), "cpu.shares": "102400"})
}

// LimitMemory creates a group whose processes share so many bytes, without swap.
func LimitMemory(bytes int) (*Group, error) {
	if isV2() {
		return newGroupWith("memory", map[string]string{"memory.max": strconv.Itoa(bytes), "memory.swap.max": "0"})
	}
	return newGroupWith("memory", map[string]string{"memory.limit_in_bytes": strconv.Itoa(bytes), "memory.swappiness": "0"})
}

// NewV2 creates a group with the given values in its files, such as memory.max and cpu.max. It needs
// a machine with version 2 alone.
func NewV2(settings map[string]string) (*Group, error) {
	if !isV2() {
		return nil, errors.New("this machine does not have cgroup v2 alone")
	}
	return newGroupWith("", settings)
}

// NewFreezer creates a group for [Group.SetFrozen].
func NewFreezer() (*Group, error) {
	if isV2() {
		return newGroupWith("", nil) // freezing needs no controller
	}
	return newGroupWith("freezer", nil)
}

func newGroupWith(controller string, settings map[string]string) (*Group, error) {
	parent, home, err := locate(controller)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(parent, "highlander-test-")
	if err != nil {
		return nil, err
	}

	g := &Group{dir: dir, home: home}
	for file, value := range settings {
		if err := g.write(file, value); err != nil {
			return nil, errors.Join(err, g.Close())
		}
	}
	return g, nil
}

// locate returns where to create a group with a controller, and the cgroup of this process.
//
// In version 1, the group goes below this process's cgroup, so that its limits still apply. In
// version 2, a cgroup with processes passes no controller on, so the group goes to the top.
func locate(controller string) (parent, own string, err error) {
	memberships, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", "", err
	}
	top, name := filepath.Join(mount, controller), controller
	if isV2() {
		top, name = mount, ""
	}

	own = top // a container may see its own cgroup at the top, and under another path in /proc
	for line := range strings.Lines(string(memberships)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if _, err := os.Stat(top + fields[2]); err == nil && slices.Contains(strings.Split(fields[1], ","), name) {
			own = filepath.Join(top, fields[2])
		}
	}
	if !isV2() {
		return own, own, nil
	}

	const list = mount + "/cgroup.subtree_control"
	enabled, err := os.ReadFile(list)
	if err == nil && controller != "" && !slices.Contains(strings.Fields(string(enabled)), controller) {
		err = fmt.Errorf("the %s controller is not enabled in %s", controller, list)
	}
	return top, own, err
}

// Dir returns the directory of the group.
func (g *Group) Dir() string { return g.dir }

// Add moves a process into the group.
func (g *Group) Add(pid int) error { return g.write("cgroup.procs", strconv.Itoa(pid)) }

// Processes returns the processes of the group, without those of the cgroups below it.
func (g *Group) Processes() (pids []int) {
	list, _ := os.ReadFile(filepath.Join(g.dir, "cgroup.procs")) // Close reports a lasting error
	for word := range strings.FieldsSeq(string(list)) {
		pid, _ := strconv.Atoi(word)
		pids = append(pids, pid)
	}
	return pids
}

// SetFrozen freezes or thaws a group from [NewFreezer].
func (g *Group) SetFrozen(frozen bool) error {
	file, on, off := "freezer.state", "FROZEN", "THAWED"
	if isV2() {
		file, on, off = "cgroup.freeze", "1", "0"
	}
	if frozen {
		return g.write(file, on)
	}
	return g.write(file, off)
}

// Close moves the remaining processes to the cgroup of this process, and removes the group.
func (g *Group) Close() (err error) {
	// A process may fork meanwhile, and one that is exiting cannot be moved.
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if err = g.remove(); err == nil || errors.Is(err, fs.ErrNotExist) {
			return nil
		}
	}
	return err
}

// remove also removes the cgroups below the group, which highlander creates for its commands.
func (g *Group) remove() error {
	entries, _ := os.ReadDir(g.dir) // Remove reports what matters
	for _, entry := range entries {
		if entry.IsDir() {
			_ = (&Group{dir: filepath.Join(g.dir, entry.Name()), home: g.home}).remove()
		}
	}
	for _, pid := range g.Processes() {
		_ = (&Group{dir: g.home}).Add(pid)
	}
	return os.Remove(g.dir)
}

// write writes to a file that must exist: outside a cgroup file system, there is none.
func (g *Group) write(file, text string) error {
	f, err := os.OpenFile(filepath.Join(g.dir, file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}
