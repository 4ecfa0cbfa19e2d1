package pods

import (
	"os"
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

var must = suite.Must
