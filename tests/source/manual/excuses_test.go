package manual_test

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"highlander/internal/test/manual"
	"highlander/internal/test/suite"
)

func TestTableOfExcusesHasExactlyThoseOfTheCheckers(t *testing.T) {
	declared := map[string]bool{}
	for _, dir := range []string{"store/internal/leasing", "gossip/internal/coordinator", "tests/simulations/story", "tests/processes/lab"} {
		files, err := filepath.Glob(filepath.Join(manual.Root(t), dir, "*.go"))
		suite.Must(t, err)
		for _, file := range files {
			source, err := os.ReadFile(file)
			suite.Must(t, err)
			for _, match := range regexp.MustCompile(`suite\.NewExcuse\("(.+)"\)`).FindAllSubmatch(source, -1) {
				if declared[string(match[1])] = true; !strings.Contains(filepath.Base(file), "excuse") {
					t.Errorf("%s declares the excuse %q, which belongs in the checker's file of excuses", file, match[1])
				}
			}
		}
	}

	_, section, _ := strings.Cut(manual.Read(t, "design/tests.md"), "## Excuses")
	section, _, _ = strings.Cut(section, "\n## ")
	var listed []string
	for _, match := range regexp.MustCompile("(?m)^\\| `(.+?)` \\|").FindAllStringSubmatch(section, -1) {
		listed = append(listed, match[1])
	}
	slices.Sort(listed)
	if want := slices.Sorted(maps.Keys(declared)); !slices.Equal(listed, want) {
		t.Errorf("design/tests.md lists the excuses\n%q, and the checkers have\n%q", listed, want)
	}
}
