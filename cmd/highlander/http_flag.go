package main

import (
	"context"
	"fmt"
	"net"
	"strings"

	"highlander/cmd/highlander/internal/httpserver"
)

// listenHTTP opens the port of --http.
func listenHTTP(ctx context.Context, value string) (net.Listener, error) {
	if strings.Contains(value, "@") { // the error does not show the value, which may have a password
		return nil, usageErrorf("--http has a user name, but there is no login; an address such as 127.0.0.1:7980 is allowed")
	}
	addr, err := httpserver.ParseAddress(value)
	if err != nil {
		return nil, usageErrorf("--http %q: %w; an address such as 7980, 127.0.0.1:7980 or :7980 is allowed", value, err)
	}
	ln, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("--http: %w", err)
	}
	return ln, nil
}
