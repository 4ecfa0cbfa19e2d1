package story

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
)

// folders are the state folders of an embedded cluster. A simulated process keeps running for a moment after it
// is killed, and its writes must not reach the folder then. So each process uses its folder through a symbolic
// link of its own, which leave removes.
type folders struct {
	t    *testing.T
	root string

	mu    sync.Mutex
	count int
	of    map[owner][]*folder
}

// defaultFolder is the subfolder that a process uses with Cluster.DefaultFolders.
const defaultFolder = "default"

// owner identifies the processes that use the same folders: they have the same machine and the same name.
type owner struct {
	machine int
	name    string
}

// folder is a state folder, with the links of its running processes. The first process has the lock.
type folder struct {
	path  string
	links []string
}

func newFolders(t *testing.T) *folders {
	root, err := os.MkdirTemp("/dev/shm", "highlander-story") // fsync takes no time there
	if err != nil {
		root = t.TempDir()
	}
	t.Cleanup(func() { _ = os.RemoveAll(root) })
	return &folders{t: t, root: root, of: map[owner][]*folder{}}
}

// take returns a link to the owner's first folder that has fewer than maxUsers processes, or to a new folder.
// maxUsers must be at most two, or the order in which the processes get the lock would be unknown. After a call
// of leave, writes to path do not reach the folder.
func (f *folders) take(o owner, maxUsers int) (path string, leave func(hasCrashed bool)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := slices.IndexFunc(f.of[o], func(d *folder) bool { return len(d.links) < maxUsers })
	if i < 0 {
		i, f.of[o] = len(f.of[o]), append(f.of[o], &folder{path: f.newPath()})
	}

	d, link := f.of[o][i], f.newPath()
	d.links = append(d.links, link)
	f.check(errors.Join(os.MkdirAll(d.path, 0o700), os.Symlink(d.path, link)))
	return link, func(hasCrashed bool) { f.leave(d, link, hasCrashed) }
}

// losesOneInRestart reports whether a folder that is in use would be left unused if all processes restarted.
// That can happen because restarted processes fill their owner's folders in order, from the first.
func (f *folders) losesOneInRestart(maxUsers int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, owned := range f.of {
		users := 0
		for _, d := range owned {
			users += len(d.links)
		}
		if slices.ContainsFunc(owned[(users+maxUsers-1)/maxUsers:], func(d *folder) bool { return len(d.links) > 0 }) {
			return true
		}
	}
	return false
}

// leave removes the link of a process. After a crash, it also drops the process's lock. A process that has shut
// down has released the lock itself, and another process may have taken it since.
func (f *folders) leave(d *folder, link string, hasCrashed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.check(os.Remove(link))
	if hasCrashed && link == d.links[0] {
		for _, dir := range []string{"", defaultFolder} { // at most one has a lock file
			if err := os.Remove(filepath.Join(d.path, dir, "highlander.lock")); !errors.Is(err, fs.ErrNotExist) {
				f.check(err)
			}
		}
	}
	d.links = slices.DeleteFunc(d.links, func(other string) bool { return other == link })
}

func (f *folders) check(err error) {
	if err != nil {
		f.t.Error(err)
	}
}

func (f *folders) newPath() string {
	f.count++
	return filepath.Join(f.root, strconv.Itoa(f.count))
}
