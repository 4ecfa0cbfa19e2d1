package target

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"highlander"
	"highlander/internal/connect/driver"
)

// These are tests of highlander.Open. They are here because this package imports every cluster.

// serverURLs returns a URL or DSN for each scheme of a server, at a port that never answers.
func serverURLs(t *testing.T) []string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	addr, dir := ln.Addr().(*net.TCPAddr), t.TempDir()

	kubeconfig := filepath.Join(dir, "kubeconfig")
	text := fmt.Sprintf(`{current-context: c, contexts: [{name: c, context: {cluster: c}}], clusters: [{name: c, cluster: {server: "http://%s"}}]}`, addr)
	if err := os.WriteFile(kubeconfig, []byte("---\n"+text), 0o600); err != nil {
		t.Fatal(err)
	}

	urls := []string{
		fmt.Sprintf("host=%s port=%d password=s3cret name=a", addr.IP, addr.Port),
		fmt.Sprintf("app:s3cret@tcp(%s)/app?name=a", addr),
	}
	for _, scheme := range driver.Schemes() {
		switch scheme {
		case "gossip":
		case "kubernetes":
			urls = append(urls, "kubernetes://app?kubeconfig="+kubeconfig+"&name=a")
		case "unix":
			urls = append(urls, "unix://app:s3cret@"+filepath.ToSlash(dir)+"/redis.sock?name=a")
		case "etcd", "etcds":
			urls = append(urls, fmt.Sprintf("%s://%s?name=a", scheme, addr))
		default:
			urls = append(urls, fmt.Sprintf("%s://app:s3cret@%s/0?name=a", scheme, addr))
		}
	}
	return urls
}

func TestOpenAcceptsEveryServerWithoutWaitingForIt(t *testing.T) {
	for _, url := range serverURLs(t) {
		cluster, err := highlander.Open(t.Context(), url)
		if err != nil {
			t.Errorf("%s: %v", url, err)
			continue
		}
		if !strings.HasPrefix(cluster.Node(), "a#") {
			t.Errorf("%s: the node is %s", url, cluster.Node())
		}
		_ = cluster.Close()
	}
}

func TestErrorsOfOpenShowNoPassword(t *testing.T) {
	for _, good := range serverURLs(t) {
		bad := []string{
			strings.Replace(good, "name=a", "ttl=soon", 1),
			strings.Replace(good, "name=a", "ttl=1ms", 1),
		}
		if scheme, _, isURL := strings.Cut(good, "://"); isURL {
			bad = append(bad, scheme+"://app:s3cret@[bad", scheme+"://app:s3cret%zz@[bad", scheme+"://app:x/s3cret@[bad?ttl=soon")
		}
		for _, url := range bad {
			cluster, err := highlander.Open(t.Context(), url)
			if cluster != nil || err == nil || strings.Contains(err.Error(), "s3cret") {
				t.Errorf("Open(%q) returns %v, %v", url, cluster, err)
			}
		}
	}
}

func TestCommandRefusesMemoryAndSaysWhatToUse(t *testing.T) {
	if _, err := Parse("--cluster", "memory://", nil); err == nil || !strings.Contains(err.Error(), "use gossip://") || strings.Contains(err.Error(), "import") {
		t.Errorf("the error is %v", err)
	}
	if _, err := Parse("--cluster", "sqlite://app.db", nil); err == nil || strings.Contains(err.Error(), "memory") {
		t.Errorf("the error for another scheme is %v", err)
	}
}
