package kubernetes

import (
	"crypto/tls"
	"net/http"
	"regexp"
	"sync"
	"time"

	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/connrotation"

	"highlander/internal/connect/httpproxy"
	"highlander/internal/connect/redial"
)

const (
	// A connection that is silent for pingAfter is pinged, and replaced if there is no
	// answer within pingTimeout: before leases run out. client-go would need 45 s.
	pingAfter   = 2 * time.Second
	pingTimeout = 2 * time.Second

	// idleTimeout ends the connections of a retired pool that were still in use when it retired.
	idleTimeout = 30 * time.Second
)

// statusObject matches the body of the API server's errors, in protobuf or JSON.
var statusObject = regexp.MustCompile(`^k8s\x00|"kind":\s*"Status"`)

// transport sends requests with the credentials. After an error it reads the kubeconfig and its
// files again, and continues on new connections.
type transport struct {
	reload func() (*rest.Config, error)
	dialer *connrotation.Dialer // knows the connections of all pools

	mu      sync.Mutex
	current *pool
	retired bool // the next request replaces current
}

// pool is the connections that share one reading of the credentials.
type pool struct {
	http.RoundTripper // adds the credentials
	connections       *http.Transport
	access            *rest.Config
	tls               *tls.Config // nil for the defaults
}

func newTransport(access *rest.Config, reload func() (*rest.Config, error), dial connrotation.DialFunc) (*transport, error) {
	settings, err := rest.TLSConfigFor(access)
	if err != nil {
		return nil, err
	}
	t := &transport{reload: reload, dialer: connrotation.NewDialer(dial)}
	t.current, err = t.newPool(access, settings)
	return t, err
}

func (t *transport) newPool(access *rest.Config, settings *tls.Config) (*pool, error) {
	connections := utilnet.SetTransportDefaults(&http.Transport{
		Proxy:               access.Proxy, // nil: that of the environment
		TLSClientConfig:     settings.Clone(),
		TLSHandshakeTimeout: redial.Limit,
		IdleConnTimeout:     idleTimeout,
		DialContext:         t.dialer.DialContext,
		DisableCompression:  access.DisableCompression,
		HTTP2:               &http.HTTP2Config{SendPingTimeout: pingAfter, PingTimeout: pingTimeout},
	})
	proxySetting := "" // the environment
	if access.Proxy != nil {
		proxySetting = "the kubeconfig's proxy-url"
	}
	authenticated, err := rest.HTTPWrappersForConfig(access, httpproxy.Wrap(connections, proxySetting, statusObject.Match))
	if err != nil {
		return nil, err
	}
	return &pool{RoundTripper: authenticated, connections: connections, access: access, tls: settings}, nil
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(request *http.Request) (*http.Response, error) {
	p := t.pool()
	response, err := p.RoundTrip(request)

	failed := err != nil && request.Context().Err() == nil
	if failed || (err == nil && response.StatusCode == http.StatusUnauthorized) {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.retired = t.retired || t.current == p
	}
	return response, err
}

// retire has further requests use new connections, which may reach another server. Requests that
// are under way go on.
func (t *transport) retire() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.retired = true
}

func (t *transport) pool() *pool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.retired {
		t.retired = false
		t.current.connections.CloseIdleConnections()
		if next, err := t.newPool(t.reread(t.current)); err == nil {
			t.current = next
		}
	}
	return t.current
}

// reread returns the present settings. It keeps those of the last pool where a file is missing or
// broken, as while it is being written.
func (t *transport) reread(last *pool) (*rest.Config, *tls.Config) {
	// Another server may be another cluster, in which this node would run a second child.
	access, err := t.reload()
	if err != nil || access.Host != last.access.Host {
		access = last.access
	}

	// client-go falls back to the system's authorities if it cannot read those of a pod.
	settings, err := rest.TLSConfigFor(access)
	if err != nil || (hasAuthorities(last.tls) && !hasAuthorities(settings)) {
		settings = last.tls
	}
	return access, settings
}

func hasAuthorities(settings *tls.Config) bool { return settings != nil && settings.RootCAs != nil }

// close ends all connections and dials.
func (t *transport) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current.connections.CloseIdleConnections()
	t.dialer.CloseAll()
}
