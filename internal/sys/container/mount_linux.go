package container

import (
	"os"

	"golang.org/x/sys/unix"
)

// MountsReadOnly reports whether a file was mounted read-only into this container, as a Secret, a ConfigMap or
// a volume of Compose. The owner and mode of such a file say nothing about who can use it.
//
// A system that systemd has booted counts as a host, even in a container. There, ProtectSystem= makes
// a mount read-only for one unit, while all users keep their access.
func MountsReadOnly(path string) bool {
	var mount unix.Statfs_t
	if unix.Statfs(path, &mount) != nil || mount.Flags&unix.ST_RDONLY == 0 {
		return false
	}
	_, err := os.Stat("/run/systemd/system") // see sd_booted(3)
	return err != nil && Inside()
}
