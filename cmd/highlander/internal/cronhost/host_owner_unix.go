//go:build unix

package cronhost

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// maxLinks is how many symbolic links Linux follows in a path.
const maxLinks = 40

// findExposure returns how a user other than root and highlander's own could replace the content of a
// file. That takes the rights to the file, or to a directory or link on the way to it.
//
// It follows the path name by name, as the kernel does. Cleaning the path first would be wrong for a ".."
// that follows a link.
func findExposure(file string) (_ exposure, found bool) {
	if !filepath.IsAbs(file) {
		cwd, _ := os.Getwd() // the file has just been read from there
		file = cwd + "/" + file
	}

	dir, names := "/", strings.Split(file, "/") // the first name is empty, and stands for the root
	for links := 0; len(names) > 0 && links <= maxLinks; {
		path := filepath.Join(dir, names[0])
		names = names[1:]
		info, err := os.Lstat(path)
		if err != nil { // such as the target of /dev/stdin for a pipe
			break
		}
		if e, found := exposureOf(path, info); found {
			return e, true
		}

		target, err := os.Readlink(path)
		if err != nil { // it is no link
			dir = path
			continue
		}
		if filepath.IsAbs(target) {
			dir = "/"
		}
		names = append(strings.Split(target, "/"), names...)
		links++
	}
	return exposure{}, false
}

// exposureOf checks the owner and the mode of one file, directory or link.
func exposureOf(path string, info fs.FileInfo) (_ exposure, found bool) {
	stat, mode, self := info.Sys().(*syscall.Stat_t), info.Mode(), os.Geteuid()
	remedy := "run a copy from a directory that only root can write, such as /etc/highlander"
	if mode.IsRegular() { // others may depend on their rights to a directory or a link
		remedy = fmt.Sprintf("apply chown %d and chmod go-w to that file, or %s", self, remedy)
	}
	if stat.Uid != 0 && int(stat.Uid) != self {
		return exposure{fmt.Sprintf("%s belongs to uid %d", path, stat.Uid), remedy}, true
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
		return exposure{fmt.Sprintf("%s has the mode %04o", path, mode.Perm()), remedy}, true
	}
	return exposure{}, false
}
