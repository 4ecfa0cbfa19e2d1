package statedir

import (
	"path/filepath"

	"highlander/gossip/internal/coordinator"
)

// Locked is a folder that another process had locked when Open was called. Its files are replaced by renames, so
// they can be read without the lock. All methods may be called concurrently.
type Locked struct {
	path     string // absolute
	cluster  string
	optional bool
}

func (*Locked) Error() string { return "a running process uses it; give each node a folder of its own" }

// Open tries the lock again. It is like the function Open, except that it does not create directories: the
// path may lead through a symbolic link that a deploy has removed for a moment.
func (l *Locked) Open() (*Dir, Content, error) {
	return (&Dir{path: l.path, cluster: l.cluster, optional: l.optional}).open()
}

// ID returns the ID that the folder's last owner gave it, or "" if the ID cannot be read.
func (l *Locked) ID() string { return peek(filepath.Join(l.path, nodeName)).Folder.Current() }

// Includes reports whether the folder contains the given save, or a later save of the same record.
func (l *Locked) Includes(v coordinator.Version) bool {
	r := peek(filepath.Join(l.path, recordsName, fileName(v.RecordID))).Record
	return r != nil && r.Includes(v)
}
