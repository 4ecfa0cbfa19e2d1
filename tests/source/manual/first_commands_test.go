package manual_test

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"highlander/internal/test/manual"
	"highlander/internal/test/suite"
)

// A newcomer waits for all that the README's two commands compile.

// listPackages returns the packages outside the standard library that "go list -deps" prints, each with its module.
func listPackages(t *testing.T, args ...string) (moduleOf map[string]string) {
	suite.NeedCI(t)
	list := exec.CommandContext(t.Context(), "go", append([]string{"list", "-deps", "-f", "{{with .Module}}{{.Path}} {{$.ImportPath}}{{end}}"}, args...)...)
	list.Dir = manual.Root(t)
	output, err := list.Output()
	suite.Must(t, err)

	moduleOf = map[string]string{}
	for line := range strings.Lines(string(output)) {
		if words := strings.Fields(line); len(words) > 1 {
			moduleOf[words[1]] = words[0]
		}
	}
	return moduleOf
}

// argumentsInREADME returns the arguments of the README's first command with a beginning.
func argumentsInREADME(t *testing.T, beginning string) []string {
	return strings.Fields(strings.TrimPrefix(manual.Block(t, "../README.md", beginning), beginning))
}

func TestDemoOfTheREADMECompilesOnlyTheRootModule(t *testing.T) {
	library := listPackages(t, "./...")
	for name := range listPackages(t, argumentsInREADME(t, "go run ")...) {
		if _, found := library[name]; !found {
			t.Errorf("the demo imports %s, which the root module does not", name)
		}
	}
}

func TestTestsOfTheREADMECompileLittleBeyondTheLibrary(t *testing.T) {
	forTests := []string{"go.uber.org/goleak", "pgregory.net/rapid"}
	product := listPackages(t, "./...")
	for name, module := range listPackages(t, append([]string{"-test"}, argumentsInREADME(t, "go test ")...)...) {
		_, isInProduct := product[name]
		isOurTest := strings.HasSuffix(name, ".test") || strings.HasSuffix(name, "_test")
		if !isInProduct && !isOurTest && !slices.ContainsFunc(forTests, func(prefix string) bool { return strings.HasPrefix(module, prefix) }) {
			t.Errorf("the tests import %s, which the product does not; move that test to the module tests", name)
		}
	}
}
