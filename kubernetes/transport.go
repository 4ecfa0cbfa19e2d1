package kubernetes

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/connrotation"

	"highlander/internal/base/retry"
	"highlander/internal/connect/httpproxy"
	"highlander/internal/connect/redial"
)

const (
	// A connection that is silent for pingAfter is pinged, and replaced if there is no
	// answer within pingTimeout: before leases run out. client-go would need 45 s.
	pingAfter   = 2 * time.Second
	pingTimeout = 2 * time.Second

	// keepSilent is how long a store keeps such a connection open if no new one works.
	keepSilent = 2 * time.Minute

	// idleTimeout ends the connections of a retired pool that were still in use when it retired.
	idleTimeout = 30 * time.Second
)

// statusObject matches the body of the API server's errors, in protobuf or JSON.
var statusObject = regexp.MustCompile(`^k8s\x00|"kind":\s*"Status"`)

// transport sends requests with the credentials. After an error it reads the kubeconfig and its
// files again, and continues on new connections.
type transport struct {
	reload     func() (*rest.Config, error)
	dialer     *connrotation.Dialer // knows the connections of all pools
	closeAfter time.Duration        // a ping that is unanswered for so long closes its connection

	mu      sync.Mutex
	current *pool
	next    *pool // replaces current once it has answered a list; may be nil
}

// pool is the connections that share one reading of the credentials.
type pool struct {
	http.RoundTripper // adds the credentials
	connections       *http.Transport
	access            *rest.Config
	tls               *tls.Config // nil for the defaults
	dialer            *connrotation.Dialer
	created           time.Time

	retired   atomic.Bool // it is replaced before its next use
	hasListed atomic.Bool
	isPinged  atomic.Bool  // it uses HTTP/2
	lastRead  atomic.Int64 // a time.Duration since created
}

type poolKey struct{}

// bind returns a context whose requests use this pool.
func (p *pool) bind(ctx context.Context) context.Context { return context.WithValue(ctx, poolKey{}, p) }

// untilSilent returns how long it takes at least until the answer to a ping is overdue. net/http would
// report that only by closing the connection.
func (p *pool) untilSilent() time.Duration {
	if !p.isPinged.Load() {
		return time.Hour
	}
	return time.Duration(p.lastRead.Load()) + pingAfter + pingTimeout - time.Since(p.created)
}

// observedConn sets the lastRead of its pool.
type observedConn struct {
	net.Conn
	pool *pool
}

func (c observedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.pool.lastRead.Store(int64(time.Since(c.pool.created)))
	}
	return n, err
}

func newTransport(access *rest.Config, reload func() (*rest.Config, error), dial connrotation.DialFunc, closeAfter time.Duration) (*transport, error) {
	settings, err := rest.TLSConfigFor(access)
	if err != nil {
		return nil, err
	}
	t := &transport{reload: reload, dialer: connrotation.NewDialer(dial), closeAfter: closeAfter}
	t.current, err = t.newPool(access, settings)
	return t, err
}

func (t *transport) newPool(access *rest.Config, settings *tls.Config) (*pool, error) {
	p := &pool{access: access, tls: settings, created: time.Now()}
	p.dialer = connrotation.NewDialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := t.dialer.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return observedConn{conn, p}, nil
	})
	p.connections = utilnet.SetTransportDefaults(&http.Transport{
		Proxy:               access.Proxy, // nil: that of the environment
		TLSClientConfig:     settings.Clone(),
		TLSHandshakeTimeout: redial.Limit,
		IdleConnTimeout:     idleTimeout,
		DialContext:         p.dialer.DialContext,
		DisableCompression:  access.DisableCompression,
		HTTP2:               &http.HTTP2Config{SendPingTimeout: pingAfter, PingTimeout: t.closeAfter},
	})
	proxySetting := "" // the environment
	if access.Proxy != nil {
		proxySetting = "the kubeconfig's proxy-url"
	}
	var err error
	p.RoundTripper, err = rest.HTTPWrappersForConfig(access, httpproxy.Wrap(p.connections, proxySetting, statusObject.Match))
	return p, err
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(request *http.Request) (*http.Response, error) {
	p, isBound := request.Context().Value(poolKey{}).(*pool)
	if !isBound {
		p = t.pool()
	}
	response, err := p.RoundTrip(request)
	if err != nil {
		if request.Context().Err() == nil {
			p.retired.Store(true)
		}
		return nil, err
	}

	p.isPinged.Store(response.ProtoMajor == 2)
	status := response.StatusCode
	isOverloaded := status == http.StatusTooManyRequests || status == http.StatusGatewayTimeout
	isBadCandidate := isBound && !p.hasListed.Load() && status >= http.StatusBadRequest && !isOverloaded
	if status == http.StatusUnauthorized || isBadCandidate {
		p.retired.Store(true)
	}
	return response, nil
}

func (t *transport) pool() *pool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current.retired.Swap(false) {
		t.current.connections.CloseIdleConnections()
		t.current = t.successor()
	}
	return t.current
}

// successor returns a pool with the present settings, or the current pool if those are invalid.
func (t *transport) successor() *pool {
	if next, err := t.newPool(t.reread(t.current)); err == nil {
		return next
	}
	return t.current
}

// candidates returns a new pool, which may reach another server, and then the current pool if that has
// worked. The new pool of the last call is returned again, unless it has failed or is stale.
func (t *transport) candidates(isStale func(created time.Time) bool) []*pool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.next != nil && (t.next.retired.Load() || isStale(t.next.created)) {
		t.next.connections.CloseIdleConnections()
		t.next = nil
	}
	if t.next == nil {
		t.next = t.successor()
	}
	if t.current.hasListed.Load() && !t.current.retired.Load() {
		return []*pool{t.next, t.current}
	}
	return []*pool{t.next}
}

// use has further requests use the candidate that has answered. Requests that are under way go on,
// unless their connection is silent.
func (t *transport) use(p *pool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p.hasListed.Store(true)
	p.retired.Store(false)
	if old := t.current; p == t.next {
		t.current, t.next = p, nil
		old.connections.CloseIdleConnections()
		if old.untilSilent() <= 0 {
			old.dialer.CloseAll()
		}
	}
}

// whileAnswering returns a context that ends when the connections in use fall silent.
func (t *transport) whileAnswering(ctx context.Context) (context.Context, context.CancelFunc) {
	p := t.pool()
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for retry.Sleep(ctx, p.untilSilent()) && p.untilSilent() > 0 {
		}
	}()
	return ctx, cancel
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
	if t.next != nil {
		t.next.connections.CloseIdleConnections()
	}
	t.dialer.CloseAll()
}
