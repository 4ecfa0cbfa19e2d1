// Package httpproxy names the proxy in the errors of connections that go through one.
//
// HTTPS_PROXY is often set for a worker's own requests, and the clients of etcd and Kubernetes
// obey it too. They report the proxy's "Forbidden" as if the server had sent it. This package
// changes only the errors, and never the route.
package httpproxy

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
)

// Route is the way to one or more servers through a proxy. A nil *Route is a direct connection.
type Route struct {
	proxy   *url.URL
	hosts   []string
	scheme  string // of the requests; it selects the environment variable
	setting string // what selects the proxy, or "" for the environment
}

// FromEnvironment returns the route of HTTPS requests to those addresses that the environment
// sends through a proxy.
func FromEnvironment(addresses ...string) *Route {
	var all *Route
	for _, address := range addresses {
		switch route := Find(http.ProxyFromEnvironment, &url.URL{Scheme: "https", Host: address}, ""); {
		case all == nil:
			all = route
		case route != nil:
			all.hosts = append(all.hosts, route.hosts...)
		}
	}
	return all
}

// Find returns the route to target for the Proxy function of an [http.Transport], which may be nil.
// setting tells the user where that proxy is configured, and is empty for the environment.
func Find(choose func(*http.Request) (*url.URL, error), target *url.URL, setting string) *Route {
	if choose == nil {
		return nil
	}
	proxy, err := choose(&http.Request{URL: target, Header: http.Header{}})
	if err != nil || proxy == nil {
		return nil
	}
	return &Route{proxy: proxy, hosts: []string{target.Hostname()}, scheme: target.Scheme, setting: setting}
}

// Port returns the port in the proxy's URL, or "" if it has none.
func (r *Route) Port() string { return r.proxy.Port() }

// MayAnswer reports whether a response with this status can be the proxy's own. A proxy answers
// only plain HTTP requests. With TLS it can refuse the tunnel, which is an error and no response.
func (r *Route) MayAnswer(status int) bool {
	if r == nil || r.scheme != "http" || strings.HasPrefix(r.proxy.Scheme, "socks") {
		return false
	}
	return status == http.StatusForbidden || status == http.StatusProxyAuthRequired || status >= http.StatusInternalServerError
}

// Refusal returns the error for a proxy's own response. It omits the text of the response, which
// may quote the credentials of the request.
func Refusal(status int) error {
	return errors.New(strings.TrimSpace(fmt.Sprintf("the proxy answers %d %s", status, http.StatusText(status))))
}

// Explain adds the proxy and the remedy to a failure to reach the server. It returns err itself if
// that is nil or the connection is direct.
func (r *Route) Explain(err error) error {
	if r == nil || err == nil {
		return err
	}
	return &Error{route: r, cause: err}
}

// Error is a failure to reach a server through a proxy. It is a [net.Error].
type Error struct {
	route *Route
	cause error
}

func (e *Error) Error() string {
	r := e.route
	setting, remedy := r.setting, "to connect directly, remove that setting"
	if setting == "" {
		setting = variable(strings.ToUpper(r.scheme) + "_PROXY")
		remedy = fmt.Sprintf("to connect directly, add %s to %s", strings.Join(r.hosts, ","), variable("NO_PROXY"))
	}

	// An unescaped delimiter in the password makes its beginning part of the proxy's address, which
	// the cause may quote too.
	if strings.Contains(r.proxy.Path+r.proxy.RawQuery+r.proxy.Fragment, "@") {
		return fmt.Sprintf("the proxy URL in %s is malformed: escape '/', '?' and '#' in its password; %s", setting, remedy)
	}
	return fmt.Sprintf("%v; %s sends the connection through the proxy %s: %s", e.cause, setting, r.proxy.Host, remedy)
}

func (e *Error) Unwrap() error { return e.cause }

// Timeout implements [net.Error].
func (e *Error) Timeout() bool {
	cause, ok := errors.AsType[net.Error](e.cause)
	return ok && cause.Timeout()
}

// Temporary implements [net.Error].
func (e *Error) Temporary() bool { return true }

// variable returns the spelling of an environment variable that is in effect. A user who has
// no_proxy must extend it, because a new NO_PROXY would override it.
func variable(upper string) string {
	if lower := strings.ToLower(upper); os.Getenv(upper) == "" && os.Getenv(lower) != "" {
		return lower
	}
	return upper
}
