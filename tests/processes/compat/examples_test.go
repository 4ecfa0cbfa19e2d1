//go:build unix

package compat

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

// The examples of a release stand for the programs that were written against it. They are its module "examples",
// including the tests that the guides quote, and the example_test.go of each public package.

func TestExamplesOfTheLastReleaseBuild(t *testing.T) {
	forEachPublished(t, func(t *testing.T, old *release) {
		// This compiles the packages and their tests, but links nothing.
		must(t, old.goWithExamples(t, "list", "-test", "-export"))
	})
}

// The API check compares only declarations, and today's tests are usually changed along with the behaviour.
func TestExamplesOfTheLastReleasePass(t *testing.T) {
	suite.NeedSoak(t)
	needHistory(t)
	must(t, latest.goWithExamples(t, "test", "-tags=ci", "-count=1", "-vet=off"))
}

// goWithExamples runs a go command on the examples of the release. An overlay puts them into this checkout, in the
// place of today's examples and of the public packages' tests. Unchanged files therefore hit the build cache.
func (r *release) goWithExamples(t *testing.T, args ...string) error {
	t.Helper()
	root, err := filepath.Abs(checkout)
	must(t, err)
	module, err := modulePath()
	must(t, err)
	source := r.source(t)

	replace := map[string]string{} // an empty value hides the file
	for _, file := range goFiles(t, root, "examples") {
		replace[file] = ""
	}
	for _, file := range goFiles(t, source, "examples") {
		replace[file] = filepath.Join(source, file)
	}
	packages := []string{"./examples/..."}
	for _, pkg := range publicPackages(t, source) {
		dir := "." + strings.TrimPrefix(pkg, module)
		example := filepath.Join(dir, "example_test.go")
		if _, err := os.Stat(filepath.Join(source, example)); err != nil {
			continue
		}
		tests, err := fs.Glob(os.DirFS(root), filepath.Join(dir, "*_test.go"))
		must(t, err)
		for _, file := range tests {
			replace[file] = ""
		}
		replace[example] = filepath.Join(source, example)
		packages = append(packages, dir)
	}
	if len(packages) == 1 {
		t.Fatalf("no public package of %s has an example", r.name)
	}

	// The tests of the examples run "go build", which has to inherit the overlay.
	flags, err := output(root, "go", "env", "GOFLAGS")
	must(t, err)
	flags += " -overlay=" + writeOverlay(t, root, replace)
	_, err = output(root, "env", append(append([]string{"GOFLAGS=" + flags, "go"}, args...), packages...)...)
	return err
}

// goFiles returns the Go files below a directory of root, relative to root.
func goFiles(t *testing.T, root, dir string) (files []string) {
	t.Helper()
	must(t, fs.WalkDir(os.DirFS(root), dir, func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".go" {
			files = append(files, path)
		}
		return err
	}))
	return files
}

// writeOverlay returns a file for the go command's -overlay. The keys of replace are relative to root.
func writeOverlay(t *testing.T, root string, replace map[string]string) string {
	t.Helper()
	absolute := map[string]string{}
	for file, replacement := range replace {
		absolute[filepath.Join(root, file)] = replacement
	}
	text, err := json.Marshal(map[string]any{"Replace": absolute})
	must(t, err)
	path := filepath.Join(t.TempDir(), "overlay.json")
	must(t, os.WriteFile(path, text, 0o600))
	return path
}
