package etcd

import (
	"regexp"
	"strconv"
	"strings"

	"highlander/internal/connect/httpproxy"
)

// refusedTunnel matches gRPC's error for a proxy that refuses to connect. That error is only text,
// and quotes the proxy's whole response.
var refusedTunnel = regexp.MustCompile(`failed to do connect handshake, (?:response: \\*"HTTP/[\d.]+|status code:) (\d{3})`)

// proxyRefusal returns the refusal of a proxy that err reports, or nil.
func proxyRefusal(err error) error {
	match := refusedTunnel.FindStringSubmatch(err.Error())
	if match == nil {
		return nil
	}
	code, _ := strconv.Atoi(match[1]) // three digits
	return httpproxy.Refusal(code)
}

// withProxy adds the proxy, if there is one, to the explanation of a connection that has failed with
// cause. gRPC uses HTTPS_PROXY for all connections, including those without TLS.
func (s *etcdStore) withProxy(explained, cause error) error {
	var addresses []string
	for _, endpoint := range s.members.dialer.endpoints() {
		if !strings.HasPrefix(endpoint, "unix:") && !strings.HasPrefix(endpoint, "unixs:") {
			addresses = append(addresses, strings.TrimPrefix(strings.TrimPrefix(endpoint, plain), secure))
		}
	}
	route := httpproxy.FromEnvironment(addresses...)
	if route == nil {
		return explained
	}

	// The dial options of a program's client may bypass the proxy, and cannot be inspected.
	_, isProgramsClient := s.members.dialer.(clientDialer)
	showsProxy := proxyRefusal(cause) != nil || strings.Contains(cause.Error(), ":"+route.Port()+": ")
	if isProgramsClient && !showsProxy {
		return explained
	}
	return route.Explain(explained)
}
