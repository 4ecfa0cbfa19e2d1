//go:build unix

package cronhost

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"highlander/internal/base/shellword"
	"highlander/internal/sys/container"
)

// checkWriters returns an [ExposedError] if other users can edit an open crontab, or own the link to it.
// Whatever another user puts into a directory belongs to that user, so its owner decides.
func checkWriters(file *os.File) error {
	path := file.Name()
	opened, err := file.Stat() // the path may already lead to another file
	if err != nil {
		return err
	}
	link, err := os.Lstat(path)
	if err != nil {
		return err
	}

	for _, info := range []fs.FileInfo{opened, link} {
		if problem := exposureOf(path, info); problem != "" && !container.MountsReadOnly(path) {
			return ExposedError(problem)
		}
	}
	return nil
}

// exposureOf returns how another user could change a file or link, with the remedy, or "". Root trusts only itself
// and the caller of sudo. Other users may run the file of a deploy user or group, unless anybody could have
// put it there.
func exposureOf(path string, info fs.FileInfo) string {
	stat, mode, isRoot := info.Sys().(*syscall.Stat_t), info.Mode(), os.Geteuid() == 0
	isTrusted := func(id uint32, callerEnv string) bool {
		return !isRoot || id == 0 || strconv.Itoa(int(id)) == os.Getenv(callerEnv)
	}

	switch {
	case mode&fs.ModeDevice != 0: // such as /dev/null
	case !isTrusted(stat.Uid, "SUDO_UID"):
		chown := "chown"
		if mode&fs.ModeSymlink != 0 {
			chown = "chown -h"
		}
		return fmt.Sprintf("%s belongs to uid %d, who could run commands as root; start highlander as that user, mount the file read-only if this is a container, or run: %s root %s", path, stat.Uid, chown, shellword.Operand(path))
	case !isRoot && stat.Uid != 0 && int(stat.Uid) != os.Geteuid() && isInPublicDirectory(path):
		return fmt.Sprintf("%s belongs to uid %d, and all users can write its directory; move it to a directory that they cannot write", path, stat.Uid)
	case mode&fs.ModeSymlink != 0: // its mode means nothing
	case mode&0o002 != 0, mode&0o020 != 0 && !isTrusted(stat.Gid, "SUDO_GID"):
		return fmt.Sprintf("%s has the mode %04o, so other users could run commands as highlander's user; run: chmod go-w %s", path, mode.Perm(), shellword.Operand(path))
	}
	return ""
}

func isInPublicDirectory(path string) bool {
	dir, _ := filepath.Split(path) // cleaning the path would be wrong for a ".." that follows a link
	info, err := os.Stat(dir + ".")
	return err == nil && info.Mode()&0o002 != 0
}
