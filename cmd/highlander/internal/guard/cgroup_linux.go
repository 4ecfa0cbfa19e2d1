package guard

import (
	"crypto/rand"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"highlander/cmd/highlander/internal/guard/guardproc"
)

// cgroupRoots are where cgroups of version 2 are mounted: alone, or beside those of
// version 1.
var cgroupRoots = []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"}

// newCgroup makes a cgroup inside the one that highlander runs in, if it can. No
// controllers are enabled in it, so that this is allowed.
func newCgroup(log *slog.Logger) guardproc.Cgroup {
	if becomeSubreaper() != nil { // the guard could not tell when the cgroup is empty
		return ""
	}
	own, _ := os.ReadFile("/proc/self/cgroup")
	_, path, ok := strings.Cut("\n"+string(own), "\n0::")
	if !ok { // this process is in no cgroup of version 2
		return ""
	}
	path, _, _ = strings.Cut(path, "\n")
	for _, root := range cgroupRoots {
		c := guardproc.Cgroup(filepath.Join(root, path, "highlander-run-"+rand.Text()))
		err := os.Mkdir(string(c), 0o755)
		if err == nil {
			if _, err = os.Stat(c.KillFile()); err == nil {
				return c
			}
			c.Remove()
		}
		log.Debug("cannot make a cgroup for the command in this directory", "dir", root, "error", err)
	}
	return ""
}
