package kubernetes_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"highlander/internal/connect/smallfile"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/rotation"
	"highlander/internal/test/servers"
	"highlander/store"
)

func TestCertificatesAreRenewedWithoutARestart(t *testing.T) {
	t.Parallel()
	rotation.Test(t, "", func(addr string, files smallfile.TLS) store.Store {
		kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
		must(t, os.WriteFile(kubeconfig, fmt.Appendf(nil, `{"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
			"clusters": [{"name": "c", "cluster": {"server": "https://%s", "certificate-authority": %q}}],
			"users": [{"name": "u", "user": {"client-certificate": %q, "client-key": %q}}]}`, addr, files.CA, files.Cert, files.Key), 0o600))
		return openStore(t, servers.KubernetesURL("x", kubeconfig))
	})
}

func TestTheKubeconfigIsReadAgain(t *testing.T) {
	t.Parallel()
	tokens := make(chan string, 100)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		tokens <- r.Header.Get("Authorization")
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer server.Close()
	dir := t.TempDir()
	kubeconfig, tokenFile := filepath.Join(dir, "kubeconfig"), filepath.Join(dir, "token")
	text := func(current, url, user string) string {
		return fmt.Sprintf(`{"current-context": %q, "clusters": [{"name": "c", "cluster": {"server": %q, "insecure-skip-tls-verify": true}}],
			"contexts": [{"name": "ours", "context": {"cluster": "c", "user": "ours"}}, {"name": "other", "context": {"cluster": "c", "user": "other"}}],
			"users": [{"name": "ours", "user": {%s}}, {"name": "other", "user": {"token": "other"}}]}`, current, url, user)
	}
	must(t, os.WriteFile(kubeconfig, []byte(text("ours", server.URL, `"token": "first"`)), 0o600))
	s := openStore(t, servers.KubernetesURL("x", kubeconfig))
	defer func() { must(t, s.Close()) }()

	for _, step := range []struct{ name, file, text, want string }{
		{"at the start", tokenFile, "third", "first"},
		{"a new token", kubeconfig, text("ours", server.URL, `"token": "second"`), "second"},
		{"a broken file", kubeconfig, "{", "second"},
		{"another current context", kubeconfig, text("other", server.URL, `"token": "second"`), "second"},
		{"another server", kubeconfig, text("ours", "https://127.0.0.1:1", `"token": "foreign"`), "second"},
		{"a token file", kubeconfig, text("ours", server.URL, `"tokenFile": "token"`), "third"},
		{"a new token in that file", tokenFile, "fourth", "fourth"},
	} {
		must(t, os.WriteFile(step.file, []byte(step.text), 0o600))
		err := s.Swap(t.Context(), store.Record{Key: "a", Value: "1"})
		if len(tokens) != 1 {
			t.Fatalf("%s: %d requests, and the error %v", step.name, len(tokens), err)
		}
		if got := <-tokens; got != "Bearer "+step.want {
			t.Errorf("%s: the server got %q, want %q", step.name, got, step.want)
		}
	}
}

func TestTheKubeconfigMayDisableCompression(t *testing.T) {
	t.Parallel()
	encodings := make(chan string, 100)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		encodings <- r.Header.Get("Accept-Encoding")
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer server.Close()
	for disabled, want := range map[bool]string{false: "gzip", true: ""} {
		kubeconfig := kubeconfigWith(t, fmt.Sprintf("server: %q, disable-compression: %t", server.URL, disabled), "")
		s := openStore(t, servers.KubernetesURL("x", kubeconfig))
		err := s.Swap(t.Context(), store.Record{Key: "a", Value: "1"})
		must(t, s.Close())
		if len(encodings) != 1 {
			t.Fatalf("%d requests, and the error %v", len(encodings), err)
		}
		if got := <-encodings; got != want {
			t.Errorf("with disable-compression: %t, Accept-Encoding is %q, want %q", disabled, got, want)
		}
	}
}

// Behind a load balancer, one API server may hang and yet answer pings.
func TestAWatchDoesNotShareTheConnectionOfAHungWrite(t *testing.T) {
	t.Parallel()
	clients := make(chan string, 100)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		clients <- r.RemoteAddr
		<-r.Context().Done()
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	must(t, servers.WriteKubeconfig(kubeconfig, server.Listener.Addr().String(), "token", "x"))
	s := openStore(t, servers.KubernetesURL("x", kubeconfig))
	defer func() { must(t, s.Close()) }()

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { _ = s.Swap(ctx, store.Record{Key: "a", Value: "1"}) })
	writer := <-clients
	running.Go(func() { _ = s.Watch(ctx, func(store.Changes) {}) })
	if watcher := <-clients; watcher == writer {
		t.Error("the Watch uses the connection on which a write hangs")
	}
}

func TestAServerThatHasMovedIsReached(t *testing.T) {
	t.Parallel()
	n := newNamespace(t, sharedServer(t))
	netproxy.TestMove(t, n.addr(), func(addr string) store.Store { return openStore(t, n.urlAt(addr)) })
}
