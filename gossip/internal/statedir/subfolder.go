package statedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"highlander/internal/sys/filelock"
)

// InheritParent moves the state in the parent of path into path, for a node that has had the parent to
// itself and now shares it. It does nothing if the parent has no state or is in use, or if path has state.
func InheritParent(path string) error {
	parent := filepath.Dir(path)
	if !hasState(parent) || hasState(path) {
		return nil
	}
	lock, err := filelock.Try(filepath.Join(parent, lockName), os.O_CREATE, 0)
	if errors.Is(err, filelock.ErrLocked) {
		return nil
	}
	if err == nil {
		defer lock.Release()
		err = moveState(parent, path)
	}
	if err != nil {
		return fmt.Errorf("state folder %s: move its files to %s: %w", parent, path, err)
	}
	return nil
}

func hasState(path string) bool {
	_, err := os.Stat(filepath.Join(path, nodeName))
	return err == nil
}

// moveState moves the node's file last, so that the next start completes an interrupted move.
func moveState(from, to string) error {
	if err := makeDir(to); err != nil {
		return err
	}
	for _, name := range []string{recordsName, nodeName} {
		if err := os.Rename(filepath.Join(from, name), filepath.Join(to, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return errors.Join(syncDir(to), syncDir(from))
}
