package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"highlander/cmd/highlander/internal/cli"
)

const defaultPort = "7980"

// ListenHTTP opens the port of --http.
func ListenHTTP(ctx context.Context, value string) (net.Listener, error) {
	if strings.Contains(value, "@") { // the error does not show the value, which may have a password
		return nil, cli.UsageErrorf("--http has a user name, but there is no login; an address such as 127.0.0.1:7980 is allowed")
	}
	addr, err := parseHTTPAddress(value)
	if err != nil {
		return nil, cli.UsageErrorf("--http %q: %w; an address such as 7980, 127.0.0.1:7980 or :7980 is allowed", value, err)
	}
	ln, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("--http: %w", err)
	}
	return ln, nil
}

// parseHTTPAddress returns HOST:PORT for a port, a host, both, or an http:// URL. A port alone
// means loopback, so that no page is public by accident.
func parseHTTPAddress(value string) (string, error) {
	addr := strings.Trim(value, " \t\r\n\"'")
	scheme, rest, isURL := strings.Cut(addr, "://")
	if isURL {
		if !strings.EqualFold(scheme, "http") {
			return "", errors.New("only plain HTTP is served")
		}
		addr = rest
	}
	addr = strings.TrimSuffix(addr, "/")

	_, notNumber := strconv.Atoi(addr)
	switch {
	case addr == "":
		return "", errors.New("it is empty")
	case strings.ContainsAny(addr, "/?#"):
		return "", errors.New("it has a path")
	case notNumber == nil:
		addr = "127.0.0.1:" + addr
	case strings.HasSuffix(addr, "]") || !strings.Contains(addr, ":"):
		if isURL { // a browser would take port 80
			return "", errors.New("the URL has no port")
		}
		addr += ":" + defaultPort
	}

	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "", errors.New("it is not HOST:PORT, with an IPv6 address in brackets")
	}
	if _, err := net.LookupPort("tcp", port); err != nil {
		return "", errors.New("the port is not a number from 0 to 65535")
	}
	if host == "*" {
		host = ""
	}
	return net.JoinHostPort(host, port), nil
}
