package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"highlander/cmd/highlander/internal/cli"
)

const defaultPort = "7980"

// The limits of every HTTP port. docs/reference/limits.md lists them.
const (
	MaxConnections = 128
	MaxHeaderSize  = 32 << 10
	MaxBodySize    = 16 << 10

	headerTimeout = 10 * time.Second
	readTimeout   = 15 * time.Second
	writeTimeout  = time.Minute // longer than the page takes for a move
	idleTimeout   = 2 * time.Minute
)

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

// ServeHTTP serves until ctx ends.
func ServeHTTP(ctx context.Context, ln net.Listener, h http.Handler) error {
	addr, isTCP := ln.Addr().(*net.TCPAddr)
	server := &http.Server{
		Handler:           limitBody(refuseRebinding(h, isTCP && addr.IP.IsLoopback())),
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ConnState:         (&connectionLimiter{limit: MaxConnections}).track,
		MaxHeaderBytes:    MaxHeaderSize,
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       readTimeout,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       idleTimeout,
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.Serve(ln); ctx.Err() == nil {
		return err
	}
	return nil
}

// limitBody refuses a large body before it is sent, and cuts off one of unknown length.
func limitBody(h http.Handler) http.Handler {
	h = http.MaxBytesHandler(h, MaxBodySize)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength > MaxBodySize {
			w.Header().Set("Connection", "close")
			http.Error(w, fmt.Sprintf("the request body is too large; at most %d bytes are allowed", MaxBodySize), http.StatusRequestEntityTooLarge)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// refuseRebinding prevents DNS rebinding: a stranger's web page may send requests here if the
// stranger lets the host name of that page resolve to the address of this server. So requests for
// the name of another host are refused: on loopback all, elsewhere those that change something.
func refuseRebinding(h http.Handler, loopback bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := r.Host
		if host, _, err := net.SplitHostPort(name); err == nil {
			name = host
		}
		isProtected := loopback || r.Method == http.MethodPost
		isDNSName := name != "localhost" && net.ParseIP(strings.Trim(name, "[]")) == nil
		if isProtected && isDNSName {
			http.Error(w, "ask for localhost or an IP address, not for "+strconv.Quote(name), http.StatusForbidden)
			return
		}
		h.ServeHTTP(w, r)
	})
}
