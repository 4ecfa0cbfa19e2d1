//go:build unix

package compat

import (
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// apidiffVersion is a version of golang.org/x/exp. The tool is installed outside the modules,
// so that programs which import Highlander do not inherit its dependencies.
const apidiffVersion = "v0.0.0-20261121134650-e1094eeca1b5"

func TestPublicPackagesKeepTheirAPI(t *testing.T) {
	needBaseline(t)
	t.Parallel()
	source, err := baselineSource()
	must(t, err)
	tools, err := cached("tools-"+apidiffVersion, func(dir string) error {
		_, err := output(checkout, "env", "GOBIN="+dir, "go", "install", "golang.org/x/exp/cmd/apidiff@"+apidiffVersion)
		return err
	})
	must(t, err)
	apidiff := filepath.Join(tools, "apidiff")

	for _, pkg := range publicPackages(t, source) {
		oldAPI, err := cached(url.PathEscape(pkg)+"-"+apidiffVersion+".api", func(path string) error {
			_, err := output(source, apidiff, "-w", path, pkg)
			return err
		})
		must(t, err)

		// apidiff exits with 0 whatever it finds.
		changes, err := output(checkout, apidiff, "-incompatible", oldAPI, pkg)
		if err != nil {
			t.Error(err)
		} else if changes != "" {
			t.Errorf("package %s breaks programs written against %.7s:\n%s", pkg, baseline, changes)
		}
	}
}

// publicPackages returns the packages of a workspace that other modules can import.
func publicPackages(t *testing.T, workspace string) []string {
	t.Helper()
	list, err := output(workspace, "go", "list", "-find", "-f", `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`, "work")
	must(t, err)
	packages := slices.DeleteFunc(strings.Fields(list), func(pkg string) bool {
		return slices.Contains(strings.Split(pkg, "/"), "internal")
	})
	if len(packages) == 0 {
		t.Fatal("no public packages in", workspace)
	}
	t.Log("public packages:", packages)
	return packages
}
