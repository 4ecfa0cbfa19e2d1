package netproxy

import (
	"context"
	"testing"
	"time"

	"highlander/internal/hooks"
	"highlander/internal/test/suite"
	"highlander/store"
)

// TestHungMember simulates a load balancer that sends a node's first connection to a server that hangs. The
// node must still read the records before "highlander status" would time out.
func TestHungMember(t *testing.T, upstream string, open func(addr string) (*store.Cluster, error)) {
	t.Helper()
	p, err := New(upstream)
	suite.Must(t, err)
	defer p.Close()
	p.CutSend()
	node, err := open(p.Addr())
	suite.Must(t, err)
	defer func() { suite.Must(t, node.Close()) }()

	ctx, cancel := context.WithTimeout(t.Context(), hooks.FirstAnswerTimeout)
	defer cancel()
	answered := make(chan error, 1)
	go func() {
		_, err := node.Holders(ctx)
		answered <- err
	}()
	for p.ignored.Load() == 0 && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	p.Move()
	suite.Must(t, <-answered)
}
