package story

import (
	"context"
	"testing"

	"highlander"
	"highlander/highlandertest"
)

// backend is a [Cluster] that runs.
type backend interface {
	// join starts a node. After crash, no other node hears from it again. The node is nil if ctx
	// has ended while it was looking for the others.
	join(ctx context.Context, name string) (n highlander.Cluster, crash func())

	// sharesNames reports whether two running nodes may have the same name.
	sharesNames() bool

	// operator returns a node for one command.
	operator() (n highlander.Cluster, done func())

	close()
}

func newBackend(t *testing.T, c Cluster, r *recorder) backend {
	if c.Kind == Embedded {
		return newEmbedded(t, c, r)
	}
	if c.isServer() {
		return newServer(c, r)
	}
	cluster := highlandertest.New()
	return &memory{Cluster: cluster, console: cluster.Node("operator")}
}

// memory is the backend of package highlandertest.
type memory struct {
	*highlandertest.Cluster
	console highlander.Cluster // it stays, since every node that joins or leaves delays spreading
}

func (m *memory) join(_ context.Context, name string) (highlander.Cluster, func()) {
	return m.Node(name), func() { m.Crash(name) }
}

func (*memory) sharesNames() bool { return false }

func (m *memory) operator() (highlander.Cluster, func()) { return m.console, func() {} }

func (m *memory) close() { _ = m.console.Close() }
