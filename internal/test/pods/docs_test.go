package pods

import (
	"os"
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

const manifests = "../../../deploy/kubernetes/"

func TestDocsShowTheWorkerThatIsTested(t *testing.T) {
	page, err := os.ReadFile("../../../docs/kubernetes.md")
	must(t, err)
	deployment, err := os.ReadFile(manifests + "worker/deployment.yaml")
	must(t, err)

	if !strings.Contains(string(page), "```yaml\n"+string(deployment)+"```\n") {
		t.Error("docs/kubernetes.md does not show deploy/kubernetes/worker/deployment.yaml")
	}
}

var must = suite.Must
