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

// readCPULimit returns the lowest limit, in cores, at which the kernel has throttled a cgroup of this
// process. It returns zero if there is none.
func readCPULimit(root fs.FS) (cores float64) {
	for _, dir := range cgroupDirs(root, "cpu") {
		limit := readText(root, dir, "cpu.max")
		if limit == "" { // v1
			limit = readText(root, dir, "cpu.cfs_quota_us") + readText(root, dir, "cpu.cfs_period_us")
		}
		var quota, period float64
		if _, err := fmt.Sscan(limit, &quota, &period); err != nil || quota < 0 { // "max" and -1 mean no limit
			continue
		}
		throttled := counterIn(readText(root, dir, "cpu.stat"), "nr_throttled") > 0
		if throttled && (cores == 0 || quota/period < cores) {
			cores = quota / period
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
