//go:build unix

package statehome

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// userStateDir returns the user's state directory, or "" if the user has none. The directory need not exist, but a home
// must, or root would create one such as /nonexistent.
func userStateDir() string {
	home := os.Getenv("HOME")
	if _, err := os.Stat(home); err != nil || !filepath.IsAbs(home) {
		return ""
	}
	return filepath.Join(home, ".local", "state")
}

// storageOf examines an existing directory. It must belong to this user: after "sudo -E", root could
// write to another user's home, and would leave directories there that the user cannot change.
func storageOf(dir string) Storage {
	var stat unix.Stat_t
	if unix.Stat(dir, &stat) != nil || int(stat.Uid) != os.Geteuid() || unix.Access(dir, unix.W_OK) != nil {
		return Unusable
	}
	return fileSystemOf(dir)
}
