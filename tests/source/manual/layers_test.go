package manual_test

import (
	"go/parser"
	"go/token"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"

	"highlander/internal/test/manual"
	"highlander/internal/test/suite"
)

// outsideLayers are the folders whose code may import anything.
var outsideLayers = []string{"bench", "examples", "internal/test", "packaging", "tests"}

// layers is the picture in ARCHITECTURE.md: the folders of each row, from the top.
type layers [][]string

func readLayers(t *testing.T) (rows layers) {
	for line := range strings.Lines(manual.Block(t, "../ARCHITECTURE.md", "command ")) {
		folders := strings.Fields(line)[1:]
		if root := slices.Index(folders, "highlander"); root >= 0 {
			folders[root] = "."
		}
		rows = append(rows, folders)
	}
	return rows
}

// rowOf returns the row of a package's directory, or -1.
func (l layers) rowOf(dir string) int {
	return slices.IndexFunc(l, func(folders []string) bool { return isWithin(dir, folders) })
}

func isWithin(dir string, folders []string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool { return strings.HasPrefix(dir+"/", folder+"/") })
}

// importedDirs returns the directories of the checkout that a Go file imports.
func (c checkout) importedDirs(name string) (dirs []string) {
	modulePrefix := strings.TrimSuffix(reflect.TypeFor[checkout]().PkgPath(), "tests/source/manual_test")
	file, err := parser.ParseFile(token.NewFileSet(), name, c.read(name), parser.ImportsOnly)
	suite.Must(c.t, err)

	for _, spec := range file.Imports {
		if dir, ok := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`)+"/", modulePrefix); ok {
			dirs = append(dirs, path.Clean(dir))
		}
	}
	return dirs
}

func TestNoPackageImportsAHigherLayer(t *testing.T) {
	c, picture := openCheckout(t), readLayers(t)
	for _, name := range c.files(".go") {
		dir := path.Dir(name)
		if strings.HasSuffix(name, "_test.go") || isWithin(dir, outsideLayers) {
			continue
		}

		row := picture.rowOf(dir)
		if row < 0 {
			t.Errorf("%s is in no layer of ARCHITECTURE.md", name)
		}
		for _, imported := range c.importedDirs(name) {
			if picture.rowOf(imported) < row {
				t.Errorf("%s imports %s, which ARCHITECTURE.md does not show in its layer or below", name, imported)
			}
		}
	}
}
