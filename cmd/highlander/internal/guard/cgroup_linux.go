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

// cgroupRoots are where cgroups of version 2 are mounted: alone, or beside those of
// version 1.
var cgroupRoots = []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"}

// limitFiles have the limits by which runtimes size their heaps and threads. Each begins with "max"
// if there is no limit.
var limitFiles = []string{"memory.max", "memory.high", "cpu.max"}

// newCgroup makes a cgroup for a command inside the one that highlander runs in, if it can.
//
// It makes none below a limit. The limit would still apply, but Java, Node and Go look only at their
// own cgroup, and would size themselves for the whole machine. A cgroup gets those files only from a
// parent that has no processes, and highlander cannot move the other processes of its unit or container.
func newCgroup(log *slog.Logger) guardproc.Cgroup {
	own := proc.Cgroup(os.Getpid())
	if own == "" || becomeSubreaper() != nil { // only a subreaper can tell when the cgroup is empty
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
