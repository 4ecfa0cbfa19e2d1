package pods

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"highlander/internal/test/manual"
	"highlander/internal/test/suite"
)

const manifests = "../../../deploy/kubernetes/"

func TestGuidesShowTheManifestsThatAreTested(t *testing.T) {
	for example, excerpt := range map[string]string{
		"worker":  manual.Block(t, "guides/kubernetes.md", "image:"),
		"service": manual.Block(t, "guides/leader-election.md", "env:"),
	} {
		manifest, err := os.ReadFile(manifests + example + "/deployment.yaml")
		must(t, err)
		for line := range strings.Lines(excerpt) {
			if !strings.Contains(string(manifest), line) {
				t.Errorf("a guide shows a line that deploy/kubernetes/%s lacks: %s", example, line)
			}
		}
	}
}

// The cluster autoscaler does not evict a pod with an emptyDir, unless an annotation of the pod lists
// that volume. It splits the list at commas, and does not trim spaces.
func TestNoEmptyDirBlocksTheClusterAutoscaler(t *testing.T) {
	emptyDir := regexp.MustCompile(`\{name: ([\w-]+), emptyDir:`)
	annotation := regexp.MustCompile(`\n {6}annotations: \{cluster-autoscaler\.kubernetes\.io/safe-to-evict-local-volumes: "(.*)"}`)
	files, err := filepath.Glob(manifests + "*/*.yaml")
	must(t, err)
	if len(files) == 0 {
		t.Fatal("found no manifests")
	}

	for _, file := range files {
		content, err := os.ReadFile(file)
		must(t, err)
		manifest := string(content)

		var listed []string
		if match := annotation.FindStringSubmatch(manifest); match != nil {
			listed = strings.Split(match[1], ",")
		}
		volumes := emptyDir.FindAllStringSubmatch(manifest, -1)
		if len(volumes) != strings.Count(manifest, "emptyDir:") {
			t.Errorf("%s: write each emptyDir as {name: NAME, emptyDir: ...}, so that this test finds its name", file)
		}
		for _, volume := range volumes {
			if !slices.Contains(listed, volume[1]) {
				t.Errorf("%s: the pod's annotation safe-to-evict-local-volumes lacks %q", file, volume[1])
			}
		}
	}
}

var must = suite.Must
