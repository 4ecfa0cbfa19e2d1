// Package httpserver serves HTTP with the limits that every port of the command and the demo has.
package httpserver

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"time"

	"highlander/internal/connect/hostguard"
)

// The limits of every HTTP port.
const (
	MaxConnections = 128
	MaxHeaderSize  = 32 << 10
	MaxBodySize    = 16 << 10

	headerTimeout = 10 * time.Second
	readTimeout   = 15 * time.Second
	writeTimeout  = time.Minute // longer than the page takes for a move
	idleTimeout   = 2 * time.Minute
)

// Serve serves until ctx ends. Allowed has the values of --allow-host.
func Serve(ctx context.Context, ln net.Listener, h http.Handler, allowed hostguard.Names) error {
	addr, isTCP := ln.Addr().(*net.TCPAddr)
	server := &http.Server{
		Handler:           limitBody(refuseRebinding(h, allowed, isTCP && addr.IP.IsLoopback())),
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

// refuseRebinding refuses requests for host names that are not allowed. A port that other hosts can
// reach may have names that nobody has listed, so without a list it refuses only changes.
func refuseRebinding(h http.Handler, allowed hostguard.Names, loopback bool) http.Handler {
	guarded := allowed.CheckHost(h)
	if loopback || len(allowed) > 0 {
		return guarded
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			guarded.ServeHTTP(w, r)
			return
		}
		h.ServeHTTP(w, r)
	})
}
