package lifefile

import (
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"
)

// The file of a dead node may be the proof that a node of another cluster needs when it starts. So
// Sweep keeps it for keepFor after it has first found it, unless there are more than maxKept.
const (
	keepFor = 24 * time.Hour
	maxKept = 1000
)

// Marks in the mode of a life file. They give nobody access, as the directory is private.
const (
	markDated   fs.FileMode = 0o100 // its modification time is when its node stopped, or was first found dead
	markStopped fs.FileMode = 0o010 // its node has stopped in good order
)

// Discard removes the life file of a node whose sessions have ended, unless the node is alive. It
// reports whether there was such a file.
func Discard(node string) (wasDead bool) {
	d, err := openDir()
	if err != nil {
		return false
	}
	defer d.close()

	name := fileName(node)
	if _, wasDead = d.deadSince(name); wasDead {
		d.remove(name)
	}
	return wasDead
}

// Sweep removes the life files of nodes that died long ago, and that no node has discarded.
func Sweep() {
	d, err := openDir()
	if err != nil {
		return
	}
	defer d.close()

	type deadFile struct {
		name  string
		since time.Time
	}
	var files []deadFile
	names := d.list("")
	for _, name := range names {
		// A link counts as a file of its own once its life file is gone.
		if file, _, isLink := strings.Cut(name, linkSeparator); isLink && slices.Contains(names, file) {
			continue
		}
		if since, dead := d.deadSince(name); dead {
			files = append(files, deadFile{name, since})
		}
	}

	slices.SortFunc(files, func(a, b deadFile) int { return b.since.Compare(a.since) })
	for i, f := range files {
		if i >= maxKept || time.Since(f.since) > keepFor {
			d.remove(f.name)
		}
	}
}

// deadSince reports whether a life file has no writer, and when that was first noticed.
func (d dir) deadSince(name string) (since time.Time, dead bool) {
	f, err := d.open(name, os.O_RDONLY)
	if err != nil {
		return time.Time{}, false
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil || !isAbandoned(f) {
		return time.Time{}, false
	}
	if info.Mode()&markDated != 0 {
		return info.ModTime(), true
	}

	now := time.Now()
	if os.Chtimes(f.Name(), now, now) == nil {
		_ = f.Chmod(info.Mode().Perm() | markDated)
	}
	return now, true
}
