//go:build unix

package crontab

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// maxLinks is how many symbolic links Linux follows in a path.
const maxLinks = 40

// findExposure returns how a user other than root and highlander's own could replace the content of a
// file. That takes the rights to the file, or to a directory or link on the way to it. Cron needs no
// check of the directories, because it reads only its own.
func findExposure(file string) (_ exposure, found bool) {
	file, _ = filepath.Abs(file) // after an error, the path does not exist
	return findExposureVia(file, maxLinks)
}

func findExposureVia(file string, linksLeft int) (_ exposure, found bool) {
	steps := []string{file}
	for path := file; path != filepath.Dir(path); path = filepath.Dir(path) {
		steps = append(steps, filepath.Dir(path))
	}

	for _, path := range slices.Backward(steps) {
		info, err := os.Lstat(path)
		if err != nil { // such as the target of /dev/stdin for a pipe
			break
		}
		if e, found := exposureOf(path, info); found {
			return e, true
		}

		if target, err := os.Readlink(path); err == nil && linksLeft > 0 {
			if !filepath.IsAbs(target) {
				dir, _ := filepath.EvalSymlinks(filepath.Dir(path)) // Lstat has just passed through it
				target = filepath.Join(dir, target)
			}
			if e, found := findExposureVia(target, linksLeft-1); found {
				return e, true
			}
		}
	}
	return exposure{}, false
}

// exposureOf checks the owner and the mode of one file, directory or link.
func exposureOf(path string, info fs.FileInfo) (_ exposure, found bool) {
	stat, mode, self := info.Sys().(*syscall.Stat_t), info.Mode(), os.Geteuid()
	if stat.Uid != 0 && int(stat.Uid) != self {
		return exposure{
			cause:  fmt.Sprintf("%s belongs to uid %d", path, stat.Uid),
			remedy: fmt.Sprintf("chown -h %d %s, or copy the crontab to a directory such as /etc/highlander", self, path),
		}, true
	}

	writers := mode.Perm() & 0o022
	if self != 0 && int(stat.Gid) == os.Getegid() { // many systems give each user a group, and a umask of 002
		writers &^= 0o020
	}
	switch {
	case writers == 0:
	case mode&(fs.ModeSymlink|fs.ModeDevice) != 0: // the mode of a link means nothing, and a device is not edited
	case mode.IsDir() && mode&fs.ModeSticky != 0: // as in /tmp, only the owner of an entry can replace it
	case mode.IsDir() && errors.Is(unix.Access(path, unix.W_OK), unix.EROFS): // Kubernetes mounts a ConfigMap with mode 0777
	default:
		return exposure{cause: fmt.Sprintf("%s has the mode %04o", path, mode.Perm()), remedy: "chmod go-w " + path}, true
	}
	return exposure{}, false
}
