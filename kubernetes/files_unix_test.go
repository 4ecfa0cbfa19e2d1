//go:build unix

package kubernetes_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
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

func TestKubeconfigSavedOnWindowsIsRead(t *testing.T) {
	const text = "current-context: c\r\ncontexts: [{name: c, context: {cluster: c}}]\r\nclusters: [{name: c, cluster: {server: 'https://127.0.0.1:1'}}]\r\n"
	path := filepath.Join(t.TempDir(), "config")
	t.Setenv("KUBECONFIG", path)
	for _, saved := range []string{"\ufeff" + text, "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00"} {
		if err := os.WriteFile(path, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := kubernetes.Open("kubernetes://jobs")
		if err != nil {
			t.Fatal(err)
		}
		_ = c.Close()
	}
}
