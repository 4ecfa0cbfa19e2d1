//go:build unix

package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// startProgram starts testdata/node in one of its modes, built against the release.
func (r *release) startProgram(t *testing.T, url string, modeAndArgument ...string) *process {
	t.Helper()
	return r.startBinary(t, r.program(t), append([]string{url, jobID}, modeAndArgument...)...)
}

// program returns the path of testdata/node, built against the release. The file has the same name for
// all releases, because a node with shared ports derives its state folder from that name.
func (r *release) program(t *testing.T) string {
	t.Helper()
	return r.buildProgram(t, "node")
}

// buildProgram returns the path of a program in testdata, built against the release.
func (r *release) buildProgram(t *testing.T, name string) string {
	t.Helper()
	source := r.source(t)
	main, err := filepath.Abs(filepath.Join("testdata", name, "main.go"))
	must(t, err)

	// The program changes with this checkout, so it is not cached. Go resolves the imports of
	// a file that is named on the command line in the workspace of the current directory.
	return createOnce(t, filepath.Join(scratch, "program-"+r.name, name), func(path string) error {
		return build(source, main, path)
	})
}

// outputFile is a file to which processes append lines.
type outputFile struct{ path string }

// reports returns the rest of each line of output that begins with a keyword and a space.
func (f outputFile) reports(t *testing.T, keyword string) []string {
	t.Helper()
	text, err := os.ReadFile(f.path)
	must(t, err)

	var reports []string
	for line := range strings.Lines(string(text)) {
		line, complete := strings.CutSuffix(line, "\n")
		if report, ok := strings.CutPrefix(line, keyword+" "); ok && complete {
			reports = append(reports, report)
		}
	}
	return reports
}

// awaitReports waits for at least n reports, and returns all.
func (f outputFile) awaitReports(t *testing.T, keyword string, n int) (reports []string) {
	t.Helper()
	eventually(t, "lines with "+keyword, func() error {
		if reports = f.reports(t, keyword); len(reports) < n {
			return fmt.Errorf("got %d, want %d", len(reports), n)
		}
		return nil
	})
	return reports
}
