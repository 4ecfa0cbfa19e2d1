package statedir

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
)

// Damaged returns the paths of the files that this or an earlier Open has set aside.
func (d *Dir) Damaged() (paths []string) {
	for _, dir := range []string{".", recordsName} {
		names, _ := fs.Glob(os.DirFS(d.path), path.Join(dir, "*"+damagedSuffix)) // it fails only for a bad pattern
		for _, name := range names {
			paths = append(paths, filepath.Join(d.path, name))
		}
	}
	return paths
}
