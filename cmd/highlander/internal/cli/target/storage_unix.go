//go:build unix

package target

import (
	"os"

	"golang.org/x/sys/unix"
)

// storageOf examines an existing directory. It must belong to this user: after "sudo -E", root could
// write to another user's home, and would leave directories there that the user cannot change.
func storageOf(dir string) storage {
	var stat unix.Stat_t
	if unix.Stat(dir, &stat) != nil || int(stat.Uid) != os.Geteuid() || unix.Access(dir, unix.W_OK) != nil {
		return unusable
	}
	return fileSystemOf(dir)
}
