package netproxy

import (
	"errors"
	"io"
	"net"
	"sync"
	"testing"

	"highlander/internal/test/suite"
	"highlander/store"
)

// TestNoServer tests that a store reports a [net.Error] if a proxy closes each connection because its
// server is down. A node would take another error for a refusal, and later retry only every 10 s.
func TestNoServer(t *testing.T, open func(addr string) store.Store) {
	t.Helper()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	suite.Must(t, err)
	var running sync.WaitGroup
	defer running.Wait()
	defer func() { _ = listener.Close() }()
	running.Go(func() {
		for {
			client, err := listener.AcceptTCP()
			if err != nil {
				return
			}
			_ = client.CloseWrite()
			_, _ = io.Copy(io.Discard, client) // unread data would cause a reset, which is a net.Error anyway
			_ = client.Close()
		}
	})

	err = open(listener.Addr().String()).Watch(t.Context(), func(store.Changes) {})
	if _, ok := errors.AsType[net.Error](err); !ok {
		t.Errorf("got %v, which is no net.Error", err)
	}
}
