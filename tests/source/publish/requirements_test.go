package publish

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

// firstRapid is the one requirement that only tests need. The property tests of the root package
// use its private parts, so they cannot move to another module. No stable release is older.
const firstRapid = "pgregory.net/rapid@v1.0.0"

var (
	librariesInMakefile = regexp.MustCompile(`(?m)^LIBRARIES \?= (.*)$`)
	requirementLine     = regexp.MustCompile(`(?m)^(?:require |\t)(\S+) (v\S+)(.*)$`)
	advisory            = regexp.MustCompile(`\b(GO-\d{4}-\d+|GHSA(-\w{4}){3})\b`)
)

// A requirement of a library module raises the version in its users' programs. So the library must
// import that module, or another requirement or an advisory must ask for that version.
func TestTestsRaiseNoVersionOfAUser(t *testing.T) {
	suite.NeedCI(t)
	root, err := filepath.Abs(filepath.Join("..", "..", ".."))
	suite.Must(t, err)
	t.Setenv("GOWORK", "off")

	for dir := range strings.FieldsSeq(librariesInMakefile.FindStringSubmatch(readFile(t, filepath.Join(root, "Makefile")))[1]) {
		library := openLibrary(t, root, dir)
		imported, inherited := library.importedModules(), library.inheritedVersions()
		for _, line := range requirementLine.FindAllStringSubmatch(readFile(t, library.modFile), -1) {
			module, version, comment := line[1], line[1]+"@"+line[2], line[3]
			isNeeded := slices.Contains(imported, module) || slices.Contains(inherited, version) || advisory.MatchString(comment)
			if !isNeeded && version != firstRapid {
				t.Errorf("%s/go.mod requires %s, which the library does not need: lower it, or move its tests to the module tests", dir, version)
			}
		}
	}
}

// library is a module outside the workspace, with a copy of its go.mod that points at this checkout.
type library struct {
	t            *testing.T
	dir, modFile string
}

func openLibrary(t *testing.T, root, dir string) library {
	scratch := t.TempDir()
	l := library{t: t, dir: filepath.Join(root, dir), modFile: filepath.Join(scratch, "go.mod")}
	for _, name := range []string{"go.mod", "go.sum"} {
		suite.Must(t, os.WriteFile(filepath.Join(scratch, name), []byte(readFile(t, filepath.Join(l.dir, name))), 0o644))
	}
	command(t, root, "go", "mod", "edit", "-replace", command(t, root, "go", "list", "-m")+"="+root, l.modFile)
	return l
}

func (l library) list(format string, packages ...string) []string {
	args := slices.Concat([]string{"list", "-modfile", l.modFile, "-f", format}, packages)
	return strings.Fields(command(l.t, l.dir, "go", args...))
}

// importedModules returns the modules that the library's own code imports, apart from tests.
func (l library) importedModules() []string {
	packages := slices.DeleteFunc(l.list("{{.ImportPath}}", "./..."), func(p string) bool { return strings.Contains(p, "/internal/test/") })
	return l.list("{{with .Module}}{{.Path}}{{end}}", l.list(`{{join .Imports " "}}`, packages...)...)
}

// inheritedVersions returns what the library's requirements require, as PATH@VERSION.
func (l library) inheritedVersions() (versions []string) {
	for edge := range strings.Lines(command(l.t, l.dir, "go", "mod", "graph", "-modfile", l.modFile)) {
		if from, to, _ := strings.Cut(strings.TrimSpace(edge), " "); strings.Contains(from, "@") {
			versions = append(versions, to)
		}
	}
	return versions
}
