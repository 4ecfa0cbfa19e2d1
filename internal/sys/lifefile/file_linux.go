package lifefile

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// linkSeparator separates the parts of a link's name: the life file, a number and the container.
const linkSeparator = "."

// held has the life files of this process by name, which also keeps them from the garbage collector.
var held sync.Map

// fileName returns the name of a node's life file. The node's own name may contain slashes.
func fileName(node string) string {
	sum := sha256.Sum256([]byte(node))
	return hex.EncodeToString(sum[:16])
}

// File is the life file of a node of this process. Its methods may be called concurrently. A nil
// File stands for none, and its methods do nothing.
type File struct {
	name  string
	pipe  *os.File
	links atomic.Int64
}

// Create creates the life file of a node. Call it before the node writes its first session.
// Subprocesses do not inherit the file.
func Create(node string) (*File, error) {
	if Base != "" {
		if err := os.Mkdir(dirPath(), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return nil, err
		}
	}
	d, err := openDir()
	if err != nil {
		return nil, err
	}
	defer d.close()

	name := fileName(node)
	if err := syscall.Mknodat(int(d.Fd()), name, syscall.S_IFIFO|0o600, 0); err != nil {
		return nil, fmt.Errorf("create a named pipe in %s: %w", d.Name(), err)
	}
	pipe, err := d.open(name, os.O_RDWR)
	if err != nil {
		d.remove(name)
		return nil, err
	}

	f := &File{name: name, pipe: pipe}
	held.Store(name, f)
	return f, nil
}

// Of returns the life file of a node of this process, or nil if it has none.
func Of(node string) *File {
	value, _ := held.Load(fileName(node))
	f, _ := value.(*File)
	return f
}

// AddCommand links the file for a command that is about to start, and returns the path of the link.
// Remove the link when nothing of the command is left. A process that would do so after this one
// has died should hold the link open for writing until then, as other nodes check only once.
//
// If there can be no link, the node gives up its life file, and the path is "".
func (f *File) AddCommand() (link string, err error) {
	if f == nil {
		return "", nil
	}
	path := f.pipe.Name()
	link = path + linkSeparator + strconv.FormatInt(f.links.Add(1), 10) + linkSeparator + ownContainer().String()
	if os.Link(path, link) == nil {
		return link, nil
	}

	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		if _, statErr := os.Lstat(path); statErr == nil {
			return "", fmt.Errorf("the life file can be neither linked nor removed: %w", err)
		}
	}
	return "", nil
}

// Close removes the file. The node's death cannot be proved after that.
func (f *File) Close() {
	if f == nil {
		return
	}
	if d, err := openDir(); err == nil {
		d.remove(f.name)
		d.close()
	}
	f.close()
}

// Leave closes the file and leaves it in place, as the death of the process would, but marks it as
// that of a node that has stopped in good order, at the given time.
func (f *File) Leave(stoppedAt time.Time) {
	if f == nil {
		return
	}
	marks := markStopped
	if os.Chtimes(f.pipe.Name(), stoppedAt, stoppedAt) == nil {
		marks |= markDated
	}
	_ = f.pipe.Chmod(0o600 | marks) // without the marks, the history has a death
	f.close()
}

func (f *File) close() {
	_ = f.pipe.Close()
	held.Delete(f.name)
}
