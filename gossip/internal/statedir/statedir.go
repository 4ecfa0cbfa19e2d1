// Package statedir keeps the records of an embedded node in a folder:
//
//	highlander.lock        locked by the process that uses the folder
//	highlander.json        the IDs of the folder, and its coordinator.NodeState
//	records/ID-HASH.json   one coordinator.Record
//
// Each file states its format and its cluster, has a checksum, and is replaced by a rename. So a
// crash leaves the old content, and a damaged file costs one record.
package statedir

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"highlander/gossip/internal/coordinator"
	"highlander/internal/connect/smallfile"
	"highlander/internal/sys/filelock"
)

const (
	lockName    = "highlander.lock"
	nodeName    = "highlander.json"
	recordsName = "records"

	fileSuffix    = ".json"
	tempSuffix    = ".tmp"
	damagedSuffix = ".damaged"

	idLength = 10 // 50 random bits

	// parallelWrites is how many files are synced at once. A file system commits them together.
	parallelWrites = 16
)

// Dir is a state folder that this process has locked. Its methods must not be called concurrently.
type Dir struct {
	path     string
	cluster  string
	optional bool
	ids      coordinator.FolderIDs
	lock     *filelock.Lock
}

// Content is what a folder has when it is opened.
type Content struct {
	Node    coordinator.NodeState
	Records []coordinator.Record

	// SetAside has the new paths of the damaged files.
	SetAside []string
}

// Open locks and reads the folder of a node of the cluster with the given label, or creates the folder. A
// damaged file is an error, unless the folder is optional: then the file is renamed. If Open refuses a
// folder, it leaves the content unchanged. If another process has locked the folder, the error wraps a
// *Locked.
func Open(path, cluster string, optional bool) (*Dir, Content, error) {
	d := &Dir{path: path, cluster: cluster, optional: optional}
	absolute, err := filepath.Abs(path) // the program may change its directory
	if err == nil {
		d.path = absolute
		err = makeDir(filepath.Join(d.path, recordsName))
	}
	// The path of the working directory may contain a symbolic link that a deploy points elsewhere. Resolve the
	// links, so that the files are always written to the directory that was locked.
	if err == nil && !filepath.IsAbs(path) {
		absolute, err = filepath.EvalSymlinks(absolute)
		d.path = cmp.Or(absolute, d.path)
	}
	if err != nil {
		return nil, Content{}, d.wrap(err)
	}
	return d.open()
}

// open locks and reads a folder that exists.
func (d *Dir) open() (*Dir, Content, error) {
	c, err := d.lockAndRead()
	if err != nil {
		d.Close()
		return nil, Content{}, d.wrap(err)
	}
	return d, c, nil
}

func (d *Dir) lockAndRead() (c Content, err error) {
	d.lock, err = filelock.Try(filepath.Join(d.path, lockName), os.O_CREATE, 0)
	if errors.Is(err, filelock.ErrLocked) {
		return c, &Locked{path: d.path, cluster: d.cluster, optional: d.optional}
	}
	if err != nil {
		return c, err
	}

	c, damaged, err := d.read()
	if err != nil {
		return c, err
	}
	if len(damaged) > 0 && !d.optional {
		return c, damageError(damaged)
	}
	for _, name := range damaged {
		path := filepath.Join(d.path, name)
		if err := os.Rename(path, path+damagedSuffix); err != nil {
			return c, err
		}
		c.SetAside = append(c.SetAside, path+damagedSuffix)
	}

	// A folder with content is used even if the disk is full. The next write that succeeds has its ID.
	isNew := d.ids == ""
	d.ids = d.ids.With(rand.Text()[:idLength])
	if err := d.writeNode(c.Node); err != nil && isNew {
		return c, err
	}
	return c, nil
}

func damageError(names []string) error {
	const remedy = "to start with the rest; what no other node has is then lost"
	if len(names) == 1 {
		return fmt.Errorf("%s is damaged; restore or remove that file %s", names[0], remedy)
	}
	const shown = 10
	list := strings.Join(names[:min(len(names), shown)], ", ")
	if len(names) > shown {
		list += fmt.Sprintf(" and %d more", len(names)-shown)
	}
	return fmt.Errorf("%s are damaged; restore or remove those files %s", list, remedy)
}

// read reads all files, and returns the names of the damaged ones, too.
func (d *Dir) read() (c Content, damaged []string, err error) {
	entries, err := os.ReadDir(filepath.Join(d.path, recordsName))
	if err != nil {
		return c, nil, err
	}
	names := []string{nodeName}
	for _, entry := range entries {
		switch name := filepath.Join(recordsName, entry.Name()); {
		case strings.HasSuffix(name, fileSuffix):
			names = append(names, name)
		case strings.HasSuffix(name, fileSuffix+tempSuffix):
			_ = os.Remove(filepath.Join(d.path, name)) // a crash has left it; it does no harm
		}
	}

	for _, name := range names {
		data, err := smallfile.ReadRaw(filepath.Join(d.path, name), maxFileSize)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return c, nil, err
		}

		switch file, err := decode(data); {
		case errors.Is(err, errDamaged):
			damaged = append(damaged, name)
		case err != nil:
			return c, nil, fmt.Errorf("%s %w", name, err)
		case file.Cluster != d.cluster:
			return c, nil, fmt.Errorf("it belongs to the cluster with the label %q, not %q; use that label, or another folder", file.Cluster, d.cluster)
		case file.Record != nil:
			c.Records = append(c.Records, *file.Record)
		case file.Node != nil:
			d.ids, c.Node = file.Folder, *file.Node
		}
	}
	return c, damaged, nil
}

// IDs returns the ID that the folder has got from Open, and the earlier ones.
func (d *Dir) IDs() coordinator.FolderIDs { return d.ids }

// Path returns the absolute path of the folder.
func (d *Dir) Path() string { return d.path }

// Write makes a change durable. When ctx ends, the files that it has not begun fail.
func (d *Dir) Write(ctx context.Context, w coordinator.Write) coordinator.WriteResult {
	records := filepath.Join(d.path, recordsName)
	errs := make([]error, len(w.Records))
	slots := make(chan struct{}, parallelWrites)
	var writing sync.WaitGroup
	for i, r := range w.Records {
		slots <- struct{}{}
		writing.Go(func() {
			defer func() { <-slots }()
			if errs[i] = ctx.Err(); errs[i] == nil {
				errs[i] = d.writeRecord(r)
			}
		})
	}
	writing.Wait()

	result := coordinator.WriteResult{Records: map[string]error{}}
	for _, id := range w.Dropped { // if a crash brings the file back, the record is dropped again
		if err := os.Remove(filepath.Join(records, fileName(id))); err != nil && !errors.Is(err, fs.ErrNotExist) {
			result.Records[id] = d.wrap(err)
		}
	}
	if len(w.Records) > 0 {
		syncErr := syncDir(records)
		for i, r := range w.Records {
			if err := cmp.Or(errs[i], syncErr); err != nil {
				result.Records[r.ID] = d.wrap(err)
			}
		}
	}

	if w.Node != nil && len(result.Records) == 0 {
		result.Node = d.wrap(d.writeNode(*w.Node))
	}
	return result
}

// writeRecord replaces the file of a record. With an optional folder, the node goes on after a
// failure, so a file with an outdated checkpoint is removed: after a restart, it would make a job
// repeat a tick.
func (d *Dir) writeRecord(r coordinator.Record) error {
	path := filepath.Join(d.path, recordsName, fileName(r.ID))
	err := replace(path, content{Cluster: d.cluster, Record: &r})
	if err != nil && d.optional && !hasCheckpoint(path, r.Checkpoint.Data) {
		_ = os.Remove(path) // this needs no space; if it fails as well, nothing else can be done
	}
	return err
}

// hasCheckpoint reports whether the file of a record has a checkpoint with the given data.
func hasCheckpoint(path string, checkpoint []byte) bool {
	r := peek(path).Record
	return r != nil && bytes.Equal(r.Checkpoint.Data, checkpoint)
}

func (d *Dir) writeNode(state coordinator.NodeState) error {
	if err := replace(filepath.Join(d.path, nodeName), content{Cluster: d.cluster, Folder: d.ids, Node: &state}); err != nil {
		return err
	}
	return syncDir(d.path)
}

// Close unlocks the folder. It may be called again.
func (d *Dir) Close() {
	if d.lock != nil {
		d.lock.Release()
		d.lock = nil
	}
}

// wrap adds the name of the folder to an error, which may be nil.
func (d *Dir) wrap(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("state folder %s: %w", d.path, err)
}

// makeDir creates a directory and its parents, so that they outlast a power failure.
func makeDir(path string) error {
	parent := filepath.Dir(path)
	err := os.Mkdir(path, 0o700)
	if errors.Is(err, fs.ErrNotExist) && parent != path {
		if err = makeDir(parent); err == nil {
			err = os.Mkdir(path, 0o700)
		}
	}

	switch {
	case errors.Is(err, fs.ErrExist):
		return nil
	case err != nil:
		return err
	}
	return syncDir(parent)
}
