// Package proxytest has a forward proxy for tests. Go never proxies loopback addresses, so the tests
// use names such as etcd.test, which the proxy does not resolve.
package proxytest

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
)

const password = "s3cret"

// Proxy is a proxy on loopback.
type Proxy struct {
	Addr string
	URL  *url.URL // with a user and a password

	server *httptest.Server
	hosts  sync.Map // of http.Handler, by host name
}

// Start starts a proxy that runs until the test ends. It answers 404 for unknown hosts.
func Start(t *testing.T) *Proxy {
	p := &Proxy{}
	p.server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handler, _ := p.hosts.LoadOrStore(r.URL.Hostname(), http.NotFoundHandler())
		handler.(http.Handler).ServeHTTP(w, r)
	}))
	t.Cleanup(p.Close)
	p.Addr = p.server.Listener.Addr().String()
	p.URL = &url.URL{Scheme: "http", User: url.UserPassword("me", password), Host: p.Addr}
	return p
}

// Close stops the proxy.
func (p *Proxy) Close() { p.server.Close() }

// Refuse answers requests for a host with a status, and with a body that quotes the credentials.
func (p *Proxy) Refuse(host string, status int) {
	p.hosts.Store(host, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, password+" "+r.Header.Get("Proxy-Authorization"), status)
	}))
}

// Hold calls received for each request for a host, and never answers.
func (p *Proxy) Hold(t *testing.T, host string, received func()) {
	p.hosts.Store(host, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		received()
		<-t.Context().Done()
	}))
}

// Forward passes requests and tunnels for a host on to addr.
func (p *Proxy) Forward(host, addr string) {
	plain := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr})
	plain.Transport = &http.Transport{DisableKeepAlives: true}
	p.hosts.Store(host, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodConnect {
			plain.ServeHTTP(w, r)
		} else if err := tunnel(w, addr); err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
		}
	}))
}

func tunnel(w http.ResponseWriter, addr string) error {
	server, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer func() { _ = server.Close() }()
	client, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()

	_, _ = io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
	go func() {
		_, _ = io.Copy(server, client)
		_ = server.Close()
	}()
	_, _ = io.Copy(client, server)
	return nil
}

// Check fails the test unless err is a network error that names the proxy, hides its password and
// has the wanted texts. It ignores case, as Windows does in the names of variables.
func (p *Proxy) Check(t *testing.T, err error, wanted ...string) {
	t.Helper()
	text := fmt.Sprint(err)
	for _, want := range append(wanted, "through the proxy "+p.Addr) {
		if !strings.Contains(strings.ToLower(text), strings.ToLower(want)) {
			t.Errorf("the error lacks %q: %s", want, text)
		}
	}
	if strings.Contains(text, password) || strings.Contains(text, base64.StdEncoding.EncodeToString([]byte(p.URL.User.String()))) {
		t.Errorf("the error has the proxy's password: %s", text)
	}
	if _, isNetwork := errors.AsType[net.Error](err); !isNetwork || errors.Is(err, fs.ErrPermission) {
		t.Errorf("the error must be a net.Error, and no denial of rights: %s", text)
	}
}

// InEnvironment runs the body of a top-level test with a proxy in the given variables, and with no
// other proxy settings. It does so in a new process, because Go reads these variables only once.
func InEnvironment(t *testing.T, variables []string, body func(*Proxy)) {
	const marker = "HIGHLANDER_TEST_PROXY_PROCESS"
	if os.Getenv(marker) != "" {
		p := Start(t)
		for _, name := range variables {
			t.Setenv(name, p.URL.String())
		}
		body(p)
		return
	}

	t.Parallel()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return strings.HasSuffix(strings.ToUpper(name), "_PROXY")
	})
	cmd.Env = append(cmd.Env, marker+"=1")
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
}
