package gossip

import (
	"net"
	"sync"
	"testing"

	"highlander/internal/test/suite"
)

// When a sibling has ended, a node checks its port for itself, and at the same time as a relay for other hosts.
func TestConcurrentChecksFindAFreePort(t *testing.T) {
	p, err := listen(net.JoinHostPort(suite.LoopbackIP(), "7000"))
	suite.Must(t, err)
	defer func() { suite.Must(t, p.Close()) }()

	var checks sync.WaitGroup
	for range 8 {
		checks.Go(func() {
			for range 500 {
				if !p.isFree(7001) {
					t.Error("the port seems to be in use")
					return
				}
			}
		})
	}
	checks.Wait()
}
