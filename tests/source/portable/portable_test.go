// Package portable checks that the code and its tests compile for the other supported systems.
//
// "go vet" with another GOOS would first compile all dependencies for that system, which takes
// minutes. Type-checking only their declarations takes seconds.
package portable

import (
	"bytes"
	"cmp"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

func TestCodeCompilesForOtherSystems(t *testing.T) {
	suite.NeedCI(t)
	for _, system := range []string{"darwin", "windows"} {
		t.Run(system, func(t *testing.T) {
			files := token.NewFileSet()
			checked := map[string]*types.Package{"unsafe": types.Unsafe}
			for _, p := range listPackages(t, system) {
				isTestMain := strings.HasSuffix(p.ImportPath, ".test")
				if !isTestMain && p.ImportPath != "unsafe" {
					checked[p.ImportPath] = p.check(t, files, checked)
				}
			}
		})
	}
}

// listedPackage is a package as "go list" prints it.
type listedPackage struct {
	ImportPath string
	Dir        string
	GoFiles    []string
	ImportMap  map[string]string
	Module     struct{ Main bool }
}

// listPackages returns the packages of the workspace, their tests and their dependencies. Each
// comes after the packages that it imports.
func listPackages(t *testing.T, system string) (packages []listedPackage) {
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-test", "-json", "work")
	list.Env = append(os.Environ(), "GOOS="+system, "CGO_ENABLED=0")
	list.Stderr = t.Output()
	output, err := list.Output()
	suite.Must(t, err)

	for decoder := json.NewDecoder(bytes.NewReader(output)); decoder.More(); {
		var p listedPackage
		suite.Must(t, decoder.Decode(&p))
		packages = append(packages, p)
	}
	return packages
}

// check type-checks a package whose imports are checked already.
func (p listedPackage) check(t *testing.T, files *token.FileSet, checked map[string]*types.Package) *types.Package {
	var syntax []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		suite.Must(t, err)
		syntax = append(syntax, file)
	}

	config := types.Config{
		IgnoreFuncBodies: !p.Module.Main,
		Importer:         importer(func(path string) *types.Package { return checked[cmp.Or(p.ImportMap[path], path)] }),
		Error:            func(err error) { t.Error(err) },
	}
	path, _, _ := strings.Cut(p.ImportPath, " ")        // without the name of a test's variant
	result, _ := config.Check(path, files, syntax, nil) // Error has reported the errors
	return result
}

type importer func(path string) *types.Package

func (i importer) Import(path string) (*types.Package, error) { return i(path), nil }
