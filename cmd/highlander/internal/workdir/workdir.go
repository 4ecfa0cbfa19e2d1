// Package workdir keeps relative paths working across a deploy: they are relative to the name of the
// directory in which highlander was started, wherever that name leads now.
//
// The name may contain a symbolic link, such as /srv/app/current, which a deploy turns to a new
// release. The process follows it by changing its directory before it uses a relative path. Prefixing
// each path with the name would be simpler, but would change the paths in messages, and would fail
// while the name leads nowhere: when the link is missing, the directory was renamed, or the user may
// not enter its parents. The process then stays where it is.
//
// Commands do not use this package, because a file system can block. Their guard enters the directory.
package workdir

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"highlander/internal/connect/smallfile"
)

// These are set by Init.
var (
	name  string // "" if it is unknown
	first string // where name led at the start
)

// lastFound maps a relative path of the cluster URL to the directory that last had the file.
var lastFound sync.Map

// Init sets the name of the working directory. Call it once, before other goroutines use files.
func Init(dir string) {
	name, first = dir, resolved()
	smallfile.Locate = locate
}

// Name returns the name that Init has set.
func Name() string { return name }

// Former returns the directory to which the name led at the start, if it still exists and the name now
// leads elsewhere.
func Former() (dir string, ok bool) {
	then, err := os.Stat(first)
	if err != nil {
		return "", false
	}
	now, err := os.Stat(name)
	return first, err == nil && !os.SameFile(then, now)
}

// Follow enters the directory to which the name leads now, if path is relative.
func Follow(path string) {
	if !filepath.IsAbs(path) {
		_ = os.Chdir(name) // see the package comment
	}
}

// locate returns the path at which to read a file of the cluster URL. If the current release lacks the
// file, it is read where it was last found: otherwise a deploy would make every node fail at its next
// login.
func locate(path string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	Follow(path)
	dir := resolved()
	if !isMissing(path) {
		lastFound.Store(path, dir)
		return path
	}

	last, _ := lastFound.LoadOrStore(path, first)
	// filepath.Join would be wrong for a ".." that follows a link.
	if former := cmp.Or(last.(string), ".") + "/" + path; !isMissing(former) {
		return former
	}
	return path
}

// resolved returns the working directory without symbolic links, or "" if it was deleted.
func resolved() string {
	dir, _ := syscall.Getwd()
	return dir
}

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}
