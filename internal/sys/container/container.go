// Package container detects whether this process runs in a container, and which files were mounted into it.
package container

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
)

var (
	// variables are set by Kubernetes, by Podman, LXC and systemd-nspawn, by ECS, by Cloud Run and
	// by Heroku.
	variables = []string{"KUBERNETES_SERVICE_HOST", "container", "ECS_CONTAINER_METADATA_URI_V4", "K_SERVICE", "DYNO"}

	// files are created by Docker, by Podman, and by systemd in a container.
	files = []string{".dockerenv", "run/.containerenv", "run/systemd/container"}

	cgroups = regexp.MustCompile(`docker|kubepods|containerd|libpod|lxc`)
)

// Inside reports whether a common runtime has left its mark. It may miss other runtimes.
func Inside() bool { return inside(os.DirFS("/"), os.Getenv) }

func inside(root fs.FS, getenv func(string) string) bool {
	isSet := func(name string) bool { return getenv(name) != "" }
	exists := func(path string) bool {
		_, err := fs.Stat(root, path)
		return err == nil
	}
	cgroup, _ := fs.ReadFile(root, "proc/1/cgroup") // only Linux has it
	return slices.ContainsFunc(variables, isSet) || slices.ContainsFunc(files, exists) || cgroups.Match(cgroup)
}
