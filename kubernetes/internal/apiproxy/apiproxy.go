// Package apiproxy names the proxy in the errors of a client that the program has made. The
// transport of such a client cannot be wrapped with [httpproxy.Wrap].
package apiproxy

import (
	"errors"
	"net"
	"net/http"
	"net/url"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/rest"

	"highlander/internal/connect/httpproxy"
)

// Route returns the route of a client from a clientset. It returns nil if the connection is direct,
// or if a wrapper of the program hides the client or its transport.
func Route(leases any) *httpproxy.Route {
	generated, ok := leases.(interface{ GetClient() rest.Interface })
	if !ok {
		return nil
	}
	client, ok := generated.GetClient().(*rest.RESTClient)
	if !ok || client == nil {
		return nil
	}
	next := http.DefaultTransport
	if client.Client != nil && client.Client.Transport != nil {
		next = client.Client.Transport
	}
	for {
		switch t := next.(type) {
		case utilnet.RoundTripperWrapper:
			next = t.WrappedRoundTripper()
		case *http.Transport:
			return routeTo(client.Get().URL(), t)
		default:
			return nil
		}
	}
}

// routeTo assumes that a proxy comes from the environment if the environment selects the same one.
func routeTo(server *url.URL, t *http.Transport) *httpproxy.Route {
	if t.Proxy == nil {
		return nil
	}
	request := &http.Request{URL: server, Header: http.Header{}}
	used, _ := t.Proxy(request)
	usual, _ := http.ProxyFromEnvironment(request)
	if used != nil && usual != nil && used.String() == usual.String() {
		return httpproxy.Find(t.Proxy, server, "")
	}
	return httpproxy.Find(t.Proxy, server, "the client's rest.Config.Proxy or proxy-url")
}

// Explain names the proxy in an error of the client, unless the error is the API server's.
func Explain(route *httpproxy.Route, err error) error {
	if _, isNetwork := errors.AsType[net.Error](err); isNetwork {
		return route.Explain(err)
	}
	// An unexpected error is a response whose body is not a Status object.
	if response, ok := errors.AsType[*apierrors.StatusError](err); ok && apierrors.IsUnexpectedServerError(err) {
		if status := int(response.Status().Code); route.MayAnswer(status) {
			return route.Explain(httpproxy.Refusal(status))
		}
	}
	return err
}
