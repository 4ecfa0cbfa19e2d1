package guard

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"highlander/cmd/highlander/internal/guard/guardproc"
	"highlander/internal/sys/proc"
)

// cgroupRoots are the usual mount points of cgroup v2: the first on a system with only v2, and the
// second on a system that also has v1.
var cgroupRoots = []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"}

// limitFiles are the cgroup files with the limits from which language runtimes choose their heap size
// and number of threads. A file begins with "max" if it sets no limit.
var limitFiles = []string{"memory.max", "memory.high", "cpu.max"}

// newCgroup creates a cgroup for a command, as a child of highlander's own cgroup. It returns "" if
// that is not possible.
//
// It also returns "" if highlander's cgroup has a memory or CPU limit. The limit would still apply in a
// child cgroup, but Java, Node and Go read only the limits of their own cgroup, and would size
// themselves for the whole machine. The limit cannot be copied to the child either: a cgroup has the
// limit files only if its parent contains no processes, and highlander cannot move the other processes
// of its systemd unit or container.
func newCgroup(log *slog.Logger) guardproc.Cgroup {
	own := proc.Cgroup(os.Getpid())
	// Use a cgroup only if the guard is a subreaper, because otherwise the guard cannot tell when all
	// processes in the cgroup have ended. The guard can become a subreaper exactly if highlander can.
	if own == "" || becomeSubreaper() != nil {
		return ""
	}
	for _, root := range cgroupRoots {
		parent := filepath.Join(root, own)
		c, err := makeCgroupIn(parent)
		if err == nil {
			return c
		}
		log.Debug("making no cgroup for the command in this directory", "dir", parent, "error", err)
	}
	return ""
}

func makeCgroupIn(parent string) (guardproc.Cgroup, error) {
	for _, file := range limitFiles {
		if limit, _ := os.ReadFile(filepath.Join(parent, file)); len(limit) > 0 && !bytes.HasPrefix(limit, []byte("max")) {
			return "", fmt.Errorf("the command has to see the limit in %s", file)
		}
	}

	c := guardproc.Cgroup(filepath.Join(parent, "highlander-run-"+rand.Text()))
	if err := os.Mkdir(string(c), 0o755); err != nil {
		return "", err
	}
	if _, err := os.Stat(c.KillFile()); err != nil {
		c.Remove()
		return "", err
	}
	return c, nil
}
