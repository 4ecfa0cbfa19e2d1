package node

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// oomKills returns how many processes in the cgroup of this process the kernel has killed for lack of
// memory. It returns zero if the cgroup does not show that.
func oomKills() int { return readOOMKills(os.DirFS("/")) }

func readOOMKills(root fs.FS) int {
	for _, dir := range cgroupDirs(root, "memory") {
		for _, file := range []string{"memory.events", "memory.oom_control"} { // v2, v1
			if events := readText(root, dir, file); events != "" {
				return counterIn(events, "oom_kill")
			}
		}
	}
	return 0
}

// cpuLimit is a cgroup that limits the CPU time of this process.
type cpuLimit struct {
	dir   string
	cores float64
}

func readCPULimits(root fs.FS) (limits []cpuLimit) {
	for _, dir := range cgroupDirs(root, "cpu") {
		text := readText(root, dir, "cpu.max")
		if text == "" { // v1
			text = readText(root, dir, "cpu.cfs_quota_us") + readText(root, dir, "cpu.cfs_period_us")
		}
		var quota, period float64
		if _, err := fmt.Sscan(text, &quota, &period); err == nil && quota > 0 { // "max" and -1 mean no limit
			limits = append(limits, cpuLimit{dir: dir, cores: quota / period})
		}
	}
	return limits
}

// throttledPeriods returns in how many periods the cgroup has used up its CPU time.
func (l cpuLimit) throttledPeriods(root fs.FS) int {
	return counterIn(readText(root, l.dir, "cpu.stat"), "nr_throttled")
}

// lowestReachedLimit returns the lowest CPU limit at which this process has been throttled, or zero.
func lowestReachedLimit(root fs.FS) (cores float64) {
	for _, limit := range readCPULimits(root) {
		if limit.throttledPeriods(root) > 0 && (cores == 0 || limit.cores < cores) {
			cores = limit.cores
		}
	}
	return cores
}

// cgroupDirs returns the directories of this process's cgroup for a controller and of its ancestors,
// nearest first. Some may not exist: a container may see its own cgroup at the top of the mount.
func cgroupDirs(root fs.FS, controller string) []string {
	mount, own := "sys/fs/cgroup", ""
	for line := range strings.Lines(readText(root, "proc/self/cgroup")) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 {
			continue
		}
		if slices.Contains(strings.Split(fields[1], ","), controller) { // v1
			mount, own = path.Join(mount, controller), fields[2]
			break
		}
		if fields[0] == "0" {
			own = fields[2]
		}
	}

	var dirs []string
	for dir := path.Join("/", own); dir != "/"; dir = path.Dir(dir) {
		dirs = append(dirs, path.Join(mount, dir))
	}
	return append(dirs, mount)
}

// readText returns the content of a file of the kernel, or "" if this system does not have it.
func readText(root fs.FS, elem ...string) string {
	content, _ := fs.ReadFile(root, path.Join(elem...))
	return string(content)
}

func counterIn(events, name string) int {
	for line := range strings.Lines(events) {
		if value, ok := strings.CutPrefix(strings.TrimSpace(line), name+" "); ok {
			count, _ := strconv.Atoi(value)
			return count
		}
	}
	return 0
}
