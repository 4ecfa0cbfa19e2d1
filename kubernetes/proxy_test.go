package kubernetes_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	typed "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd/api"

	"highlander/internal/connect/kubeapi"
	"highlander/internal/test/proxytest"
	"highlander/internal/test/servers"
	"highlander/kubernetes"
	"highlander/store"
)

var proxyVariables = []string{"HTTPS_PROXY", "http_proxy"}

func kubeconfigFor(t *testing.T, server, proxyURL string) string {
	path := filepath.Join(t.TempDir(), "kubeconfig")
	must(t, os.WriteFile(path, fmt.Appendf(nil, `{"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c"}}],
		"clusters": [{"name": "c", "cluster": {"server": %q, "proxy-url": %q, "insecure-skip-tls-verify": true}}]}`, server, proxyURL), 0o600))
	return path
}

// storesFor returns a store of Open and a store of New. With a nil proxy, they obey the environment.
func storesFor(t *testing.T, server string, proxy *url.URL) []store.Store {
	config, proxyURL := &rest.Config{Host: server, Insecure: true}, ""
	if proxy != nil {
		config.Proxy, proxyURL = http.ProxyURL(proxy), proxy.String()
	}
	client, err := typed.NewForConfig(config)
	must(t, err)
	c, err := kubernetes.New(client.Leases("jobs"))
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return []store.Store{open(t, servers.KubernetesURL("jobs", kubeconfigFor(t, server, proxyURL))).Store(), c.Store()}
}

// requestErrors returns the errors of a read and a write of each store.
func requestErrors(t *testing.T, stores []store.Store) (errs []error) {
	for _, s := range stores {
		errs = append(errs, s.Watch(t.Context(), func(store.Changes) {}), s.Swap(t.Context(), store.Record{Key: "a", Value: "1"}))
	}
	return errs
}

func TestErrorsNameTheProxyOfTheEnvironment(t *testing.T) {
	proxytest.InEnvironment(t, proxyVariables, func(p *proxytest.Proxy) {
		check := func(wanted ...string) {
			for _, scheme := range []string{"http", "https"} {
				for _, err := range requestErrors(t, storesFor(t, scheme+"://kube.test", nil)) {
					p.Check(t, err, append(wanted, scheme+"_proxy", "add kube.test to NO_PROXY")...)
				}
			}
		}
		for _, status := range []int{403, 407, 502} {
			p.Refuse("kube.test", status)
			check(http.StatusText(status))
		}
		p.Close()
		check()
	})
}

func TestErrorsNameAConfiguredProxy(t *testing.T) {
	t.Parallel()
	p := proxytest.Start(t)
	p.Refuse("kube.test", http.StatusForbidden)
	for _, server := range []string{"http://kube.test", "https://kube.test"} {
		for _, err := range requestErrors(t, storesFor(t, server, p.URL)) {
			p.Check(t, err, "Forbidden", "proxy-url", "remove that setting")
		}
	}
}

func TestErrorsNameASilentProxy(t *testing.T) {
	t.Parallel()
	p := proxytest.Start(t)
	for i, s := range storesFor(t, "https://kube.test", p.URL) {
		ctx, cancel := context.WithCancelCause(t.Context())
		p.Hold(t, "kube.test", func() { cancel(context.DeadlineExceeded) })
		t.Run(fmt.Sprint(i), func(t *testing.T) { p.Check(t, s.Watch(ctx, func(store.Changes) {})) })
		cancel(nil)
	}
}

func TestADenialThroughAProxyIsTheServers(t *testing.T) {
	t.Parallel()
	deny := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusForbidden)
		_, _ = io.WriteString(w, `{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"Forbidden","code":403,"message":"cannot use resource \"leases\""}`)
	})
	p := proxytest.Start(t)
	for scheme, server := range map[string]*httptest.Server{"http": httptest.NewServer(deny), "https": httptest.NewTLSServer(deny)} {
		t.Cleanup(server.Close)
		p.Forward("kube.test", server.Listener.Addr().String())
		for _, err := range requestErrors(t, storesFor(t, scheme+"://kube.test", p.URL)) {
			if !errors.Is(err, fs.ErrPermission) || strings.Contains(err.Error(), "proxy") {
				t.Errorf("%s: got %v, want a denial of rights", scheme, err)
			}
		}
	}
}

// The publisher of --service takes every response for the API server's.
func TestTheCommandsClientGetsNoResponseOfAProxy(t *testing.T) {
	p := proxytest.Start(t)
	p.Refuse("kube.test", http.StatusForbidden)
	t.Setenv("KUBECONFIG", kubeconfigFor(t, "http://kube.test", p.URL.String()))
	server, err := kubeapi.Open()
	must(t, err)
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL.String(), nil)
	must(t, err)
	response, err := server.Client.Do(request)
	if err == nil {
		_ = response.Body.Close()
	}
	p.Check(t, err, "the proxy answers 403")
}

func TestErrorsNameTheProxyBeforeAnIssuer(t *testing.T) {
	proxytest.InEnvironment(t, proxyVariables, func(p *proxytest.Proxy) {
		p.Refuse("issuer.test", http.StatusForbidden)
		for _, url := range []string{"http://issuer.test", "https://issuer.test"} {
			i := startIssuer(t, 0)
			editUser(t, i.kubeconfig, func(user *api.AuthInfo) { user.AuthProvider.Config["idp-issuer-url"] = url })
			p.Check(t, i.newNode(t)(), "the proxy answers 403", "add issuer.test to NO_PROXY")
		}
	})
}

func TestAnInvalidProxyURLIsNotQuoted(t *testing.T) {
	t.Parallel()
	for _, proxyURL := range []string{"ftp://me:s3cret@proxy.test", "http://me:s3cret%@proxy.test"} {
		_, err := kubernetes.Open(servers.KubernetesURL("jobs", kubeconfigFor(t, "https://kube.test", proxyURL)))
		if text := fmt.Sprint(err); !strings.Contains(text, "proxy-url") || strings.Contains(text, "s3cret") {
			t.Errorf("got %s, want an error that names proxy-url and hides its password", text)
		}
	}
}
