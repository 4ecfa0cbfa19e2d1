//go:build unix

package kubernetes_test

import (
	"fmt"
	"os"
	"testing"

	"highlander/kubernetes"
)

// As in KUBECONFIG=<(command).
func TestKubeconfigMayComeFromAPipe(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	_, _ = w.WriteString(`{"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c"}}],
		"clusters": [{"name": "c", "cluster": {"server": "https://127.0.0.1:1"}}]}`)
	_ = w.Close()
	t.Setenv("KUBECONFIG", fmt.Sprint("/dev/fd/", r.Fd()))

	c, err := kubernetes.Open("kubernetes://jobs")
	if err != nil {
		t.Fatal(err)
	}
	_ = c.Close()
}
