//go:build unix

package compat

import (
	"cmp"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// apidiffVersion is a version of golang.org/x/exp. The tool is installed outside the modules,
// so that programs which import Highlander do not inherit its dependencies.
const apidiffVersion = "v0.0.0-20261121134650-e1094eeca1b5"

func TestPublicPackagesKeepTheirAPI(t *testing.T) {
	forEachPublished(t, func(t *testing.T, old *release) {
		changelog, err := os.ReadFile(filepath.Join(checkout, "CHANGELOG.md"))
		must(t, err)
		listed := unreleasedNames(string(changelog), old.name)

		for _, pkg := range publicPackages(t, old.source(t)) {
			// apidiff exits with 0 whatever it finds.
			changes, err := output(checkout, apidiff(t), "-incompatible", old.api(t, pkg), current.api(t, pkg))
			if err != nil {
				t.Error(err)
			}
			for change := range strings.Lines(changes) {
				if change = strings.TrimSpace(change); !isAccepted(path.Base(pkg), change, listed) {
					t.Errorf("package %s breaks programs written against %s, and the changelog lists no such removal:\n%s", pkg, old.name, change)
				}
			}
		}
	})
}

// quotedNames matches `pkg.Name`, `pkg.Type.Method` and `pkg.{Name,Other}`.
var quotedNames = regexp.MustCompile("`([\\w.]+\\.)(?:(\\w+)|{([\\w., ]+)})`")

// unreleasedNames returns the Go names that a changelog quotes above the section of the last release.
func unreleasedNames(changelog, lastRelease string) map[string]bool {
	unreleased, _, _ := strings.Cut(changelog, "\n## "+lastRelease+" ")
	names := map[string]bool{}
	for _, match := range quotedNames.FindAllStringSubmatch(unreleased, -1) {
		for name := range strings.SplitSeq(match[2]+match[3], ",") {
			names[match[1]+strings.TrimSpace(name)] = true
		}
	}
	return names
}

// apiChange matches a line of apidiff, such as "- highlander/store.(*Cluster).SetHint: removed". The package is
// given only if it is not the one being compared. A promoted method is followed by the type that has lost it.
var apiChange = regexp.MustCompile(`^- (?:(?:\S*/)?([a-z]\w*)\.)?(\S+?)(?:, method set of \*?(?:\S*\.)?(\w+))?: (.*)$`)

// methodOfClusterOrLease matches a new method of highlander.Cluster or highlander.Lease. apidiff names only the
// interface that declares it, which may be an embedded one that is internal or unexported.
var methodOfClusterOrLease = regexp.MustCompile(`^(Cluster\.|Lease\.|\./internal/|[a-z]\w*\.)`)

// isAccepted reports whether a line of apidiff about the package pkg is a listed removal, or a new method of an
// interface that only this project implements. apidiff reports a removed type without its methods.
func isAccepted(pkg, change string, listed map[string]bool) bool {
	match := apiChange.FindStringSubmatch(change)
	if match == nil {
		return false
	}
	declaredIn, promotedTo, what := cmp.Or(match[1], pkg), match[3], match[4]
	name := declaredIn + "." + strings.NewReplacer("(*", "", ")", "").Replace(match[2])

	switch what {
	case "removed":
		return listed[name] || promotedTo != "" && listed[pkg+"."+promotedTo+path.Ext(name)]
	case "added", "added unexported method":
		return pkg == "highlander" && methodOfClusterOrLease.MatchString(strings.TrimPrefix(change, "- "))
	default:
		return false
	}
}

func TestOnlyListedRemovalsAreAccepted(t *testing.T) {
	const changelog = "## Unreleased\n\n- `etcd.{Cluster, Option}`, `store.Cluster.SetHint` and `gossip.Cluster.Send` are gone.\n" +
		"- Use `store.Cluster`.\n\n## 1.2 (2030-01-01)\n\n- `etcd.Open` is new.\n"
	listed := unreleasedNames(changelog, "1.2")

	for _, test := range []struct {
		pkg, change string
		want        bool
	}{
		{"etcd", "- Cluster: removed", true},
		{"etcd", "- Option: removed", true},
		{"store", "- (*Cluster).SetHint: removed", true},
		{"redis", "- example.com/highlander/store.(*Cluster).SetHint: removed", true},
		{"gossip", "- (*node).Send, method set of *Cluster: removed", true},
		{"highlander", "- Cluster.Members: added", true},
		{"highlander", "- Lease.sealed: added unexported method", true},
		{"highlander", "- ./internal/hooks.Pinner.Pin: added", true},
		{"highlander", "- singletonLease.SetCondition: added", true},

		{"postgres", "- Cluster: removed", false},
		{"etcd", "- Open: removed", false},
		{"store", "- (*Cluster).Close: removed", false},
		{"etcd", "- Option: changed from func() to int", false},
		{"highlander", "- Cluster.Acquire: removed", false},
		{"highlander", "- Service.Close: added", false},
		{"store", "- Cluster.Move: added", false},
		{"etcd", "unexpected output", false},
	} {
		if got := isAccepted(test.pkg, test.change, listed); got != test.want {
			t.Errorf("isAccepted(%q, %q) = %t", test.pkg, test.change, got)
		}
	}
}

// apidiff returns the path of the tool.
func apidiff(t *testing.T) string {
	t.Helper()
	name := strings.Join([]string{"apidiff", apidiffVersion, runtime.Version(), runtime.GOARCH}, "-")
	tools := createOnce(t, filepath.Join(cacheDir(t), name), func(dir string) error {
		_, err := output(checkout, "env", "GOBIN="+dir, "go", "install", "golang.org/x/exp/cmd/apidiff@"+apidiffVersion)
		return err
	})
	return filepath.Join(tools, "apidiff")
}

// api returns the path of a file that describes a package of the release to apidiff.
func (r *release) api(t *testing.T, pkg string) string {
	t.Helper()
	source, tool := r.source(t), apidiff(t)
	return r.artifact(t, url.PathEscape(pkg)+"-"+apidiffVersion+".api", func(path string) error {
		_, err := output(source, tool, "-w", path, pkg)
		return err
	})
}

// privateFolders contain no API. Release 0.11 calls the module of its tests "integration".
var privateFolders = []string{"internal", "tests", "integration"}

// publicPackages returns the packages of a workspace that programs import.
func publicPackages(t *testing.T, workspace string) []string {
	t.Helper()
	list, err := output(workspace, "go", "list", "-find", "-f", `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`, "work")
	must(t, err)
	packages := slices.DeleteFunc(strings.Fields(list), func(pkg string) bool {
		return slices.ContainsFunc(strings.Split(pkg, "/"), func(dir string) bool { return slices.Contains(privateFolders, dir) })
	})
	if len(packages) == 0 {
		t.Fatal("no public packages in", workspace)
	}
	t.Log("public packages:", packages)
	return packages
}
