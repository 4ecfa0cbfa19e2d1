package story

import (
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
)

// folders are the state folders of an embedded cluster.
type folders struct {
	t    *testing.T
	root string

	mu     sync.Mutex
	count  int
	unused map[owner][]string
}

// owner says which processes use the same folders, one after the other.
type owner struct {
	machine int
	name    string
}

func newFolders(t *testing.T) *folders {
	root, err := os.MkdirTemp("/dev/shm", "highlander-story") // fsync takes no time there
	if err != nil {
		root = t.TempDir()
	}
	t.Cleanup(func() { _ = os.RemoveAll(root) })
	return &folders{t: t, root: root, unused: map[owner][]string{}}
}

// take returns the folder that the owner has left last, or a new one. What is written there after
// leave is lost, because a process that is killed runs on for a moment, and must leave no trace.
func (f *folders) take(o owner) (path string, leave func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	path = f.newPath()
	if unused := f.unused[o]; len(unused) > 0 {
		path, f.unused[o] = last(unused), unused[:len(unused)-1]
	}
	return path, func() { f.keep(o, path) }
}

// keep moves a folder out of reach of its process, and drops the lock of that process.
func (f *folders) keep(o owner, path string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	kept := f.newPath()
	err := os.Rename(path, kept)
	if err == nil {
		err = os.Remove(filepath.Join(kept, "highlander.lock"))
	}
	if err != nil && !os.IsNotExist(err) { // a node with NoFolders has not created it
		f.t.Error(err)
	}
	f.unused[o] = append(f.unused[o], kept)
}

func (f *folders) newPath() string {
	f.count++
	return filepath.Join(f.root, strconv.Itoa(f.count))
}
