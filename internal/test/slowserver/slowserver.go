// Package slowserver tests how a node treats a server that is slow or full.
package slowserver

import (
	"context"
	"testing"
	"time"

	"highlander"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/suite"
	"highlander/store"
)

// Server is a server that one test has to itself.
type Server struct {
	Proxy *netproxy.Proxy                               // in front of the server
	Open  func(...store.Option) (*store.Cluster, error) // opens a node behind the proxy
	Fill  func()                                        // makes the server refuse new connections

	Directory *netproxy.Proxy // in front of a server that names the primary, such as a Sentinel; may be nil
}

func (s Server) node(t *testing.T, opts ...store.Option) *store.Cluster {
	t.Helper()
	node, err := s.Open(append(opts, store.WithLogger(suite.Logger()))...)
	suite.Must(t, err)
	t.Cleanup(func() { _ = node.Close() })
	return node
}

func acquire(t *testing.T, node *store.Cluster) highlander.Lease {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	defer cancel()
	lease, err := node.Acquire(ctx, "worker", highlander.AcquireOptions{StopWithin: 5 * time.Second})
	suite.Must(t, err)
	return lease
}

func awaitRenewal(t *testing.T, lease highlander.Lease) {
	t.Helper()
	for before := lease.Expires(); lease.Expires().Sub(before) < 100*time.Millisecond; time.Sleep(10 * time.Millisecond) {
		suite.Must(t, lease.Err())
	}
}

// TestFull tests that a lease outlasts one stall of a server that accepts no new connection.
func (s Server) TestFull(t *testing.T) {
	const stall = 4500 * time.Millisecond
	lease := acquire(t, s.node(t, func(o *store.Options) {
		if !suite.Soak { // the default TTL leaves no time for a busy machine
			o.TTL, o.RenewInterval = 30*time.Second, 200*time.Millisecond
		}
	}))
	s.Fill()
	s.Proxy.Stall(stall)
	time.Sleep(stall)
	for range 4 { // the first ones may have been sent during the stall
		awaitRenewal(t, lease)
	}
}

// TestHang tests that a long hang costs a holder few logins, and that its work is soon back.
func (s Server) TestHang(t *testing.T, maxLogins int) {
	const hang = 30 * time.Second
	node := s.node(t)
	lease := acquire(t, node)
	before, end := s.Proxy.Accepted(), time.Now().Add(hang)
	s.Proxy.Stall(hang)
	<-lease.Done()
	_ = lease.Release(t.Context()) // the server need not confirm it
	time.Sleep(time.Until(end))
	acquire(t, node)

	logins, took := s.Proxy.Accepted()-before, time.Since(end)
	t.Logf("%d logins, and the work is back after %v", logins, took)
	if logins > maxLogins || took > 5*time.Second {
		t.Errorf("want at most %d logins and 5 s", maxLogins)
	}
}

// TestDistant tests that a node reads and renews at round trips of 500 ms, with few logins.
func (s Server) TestDistant(t *testing.T, maxLogins int) {
	_, err := s.node(t).Holders(t.Context()) // the first node may have to prepare the server
	suite.Must(t, err)
	s.Proxy.SetRoundTrip(500 * time.Millisecond)
	if s.Directory != nil {
		s.Directory.SetRoundTrip(500 * time.Millisecond)
	}

	node, before, began := s.node(t), s.Proxy.Accepted(), time.Now()
	_, err = node.Holders(t.Context())
	suite.Must(t, err)
	logins := s.Proxy.Accepted() - before
	t.Logf("the first answer took %v and %d logins", time.Since(began), logins)
	if logins > maxLogins {
		t.Errorf("want at most %d logins", maxLogins)
	}
	lease := acquire(t, node)
	for range 4 {
		awaitRenewal(t, lease)
	}
}
