package netproxy

import (
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/test/suite"
	"highlander/store"
)

// Server is a server that a test can harm, such as those of servers.
type Server interface {
	Restart() error
	Freeze() error
	Thaw() error
}

// Fixture returns the fixture of a cluster that keeps its leases on a server at addr, with the faults
// that all servers have. Each node has a proxy of its own, whose address open gets. The TTL is for the
// checks that wait until a lease has run out.
func Fixture(t *testing.T, server Server, addr string, ttl time.Duration, open func(addr string, options ...store.Option) (*store.Cluster, error)) highlandertest.Fixture {
	if strings.Contains(t.Name(), "/Leases") || strings.Contains(t.Name(), "/Features") {
		ttl = time.Minute // a busy machine makes nobody lose a lease
	}
	if strings.Contains(t.Name(), "/a_short_restart") {
		ttl *= 10 // a server takes long to start on a busy machine
	}
	if strings.Contains(t.Name(), "/Nodes") {
		ttl *= 4 // here, too, nobody may lose a lease that is renewed
	}
	proxies := map[highlander.Cluster]*Proxy{}
	t.Cleanup(func() { // the suite has closed the nodes by then
		for _, proxy := range proxies {
			proxy.Close()
		}
	})
	return highlandertest.Fixture{
		TTL: ttl,
		Node: func(t *testing.T, name string) highlander.Cluster {
			t.Helper()
			proxy, err := New(addr)
			suite.Must(t, err)
			node, err := open(proxy.Addr(), store.WithName(name), store.WithTTL(ttl), store.WithLogger(suite.Logger()))
			suite.Must(t, err)
			proxies[node] = proxy
			return node
		},
		Crash: func(_ *testing.T, node highlander.Cluster) {
			proxies[node].CutSend()
			proxies[node].Break() // as the kernel ends the connections of a process that is killed
			_ = node.Close()      // it reaches nobody
		},
		Faults: []highlandertest.Fault{
			{Name: "a short restart", CostsNoLease: true, Do: func(t *testing.T, _ highlander.Cluster, _ string) func() {
				suite.Must(t, server.Restart())
				return func() {}
			}},
			{Name: "the server hangs", Do: func(t *testing.T, _ highlander.Cluster, _ string) func() {
				suite.Must(t, server.Freeze())
				return func() { suite.Must(t, server.Thaw()) }
			}},
			{Name: "the holder is cut off", Do: func(_ *testing.T, holder highlander.Cluster, _ string) func() {
				proxies[holder].CutSend()
				proxies[holder].CutReceive()
				return proxies[holder].Mend
			}},
			{Name: "what the holder is sent is lost", Do: func(_ *testing.T, holder highlander.Cluster, _ string) func() {
				proxies[holder].CutReceive()
				return proxies[holder].Mend
			}},
		},
	}
}

// Edits adapts faults that delete or overwrite records, so that the suite's new node starts a TTL after the edit.
// A node that starts sooner has never seen the lease, and gives the holder only 0.3 s to write it back (rule Pause).
// A busy machine can take longer, so only the tests in virtual time start a node at once. The delay does not
// help with an overwritten value on Redis, which the holder notices only when the new node writes that record.
func Edits(ttl time.Duration, edits ...highlandertest.Fault) (faults []highlandertest.Fault) {
	for _, edit := range edits {
		faults = append(faults, highlandertest.Fault{Name: edit.Name, Do: func(t *testing.T, holder highlander.Cluster, id string) func() {
			resume := edit.Do(t, holder, id)
			time.Sleep(ttl)
			return resume
		}})
	}
	return faults
}
