package node

import (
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
	own, _ := fs.ReadFile(root, "proc/self/cgroup") // other systems have none
	mount, file, dir := "sys/fs/cgroup", "memory.events", ""
	for line := range strings.Lines(string(own)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 {
			continue
		}
		if slices.Contains(strings.Split(fields[1], ","), "memory") { // cgroup v1
			mount, file, dir = "sys/fs/cgroup/memory", "memory.oom_control", fields[2]
			break
		}
		if fields[0] == "0" {
			dir = fields[2]
		}
	}

	// The nearest cgroup that counts. A container may see its own at the top of the mount.
	for dir = path.Join("/", dir); ; dir = path.Dir(dir) {
		if events, err := fs.ReadFile(root, path.Join(mount, dir, file)); err == nil {
			return counterIn(string(events), "oom_kill")
		}
		if dir == "/" {
			return 0
		}
	}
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
