// Package workdir keeps relative paths working across a deploy. It remembers the name (the absolute path) of
// the directory in which highlander was started, and resolves relative paths against the directory that this
// name currently points to.
//
// The name may contain a symbolic link, such as /srv/app/current, which a deploy switches to a new release. The
// process follows the link by changing its directory before it uses a relative path. If the name cannot be
// resolved, the process keeps its directory. That happens when the link is missing, the directory was renamed,
// or the user may not enter its parents. Prefixing each path with the name would be simpler, but would fail in
// those cases, and would change the paths in messages.
//
// This package is not used to start commands, because a file system can block. A command's guard changes to the
// directory instead.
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
	first string // the directory that name pointed to at the start
)

// lastFound maps each relative file path in the cluster URL to the directory in which the file was last found.
var lastFound sync.Map

// Init sets the name of the working directory. Call it once, before other goroutines use files.
func Init(dir string) {
	name, first = dir, resolved()
	smallfile.Locate = locate
}

// Name returns the name that Init has set.
func Name() string { return name }

// Former returns the directory that the name pointed to at the start. ok is true if that directory still
// exists, and the name currently points to a different directory.
func Former() (dir string, ok bool) {
	then, err := os.Stat(first)
	if err != nil {
		return "", false
	}
	now, err := os.Stat(name)
	return first, err == nil && !os.SameFile(then, now)
}

// Follow changes to the directory that the name currently points to, if path is relative.
func Follow(path string) {
	if !filepath.IsAbs(path) {
		_ = os.Chdir(name) // see the package comment
	}
}

// locate returns the path from which to read a file that the cluster URL refers to. If the current release
// lacks the file, locate returns the path at which the file was last found. Otherwise such a deploy would make
// every node fail at its next login.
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
