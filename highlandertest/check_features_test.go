package highlandertest

import (
	"context"
	"slices"
	"testing"

	"highlander"
)

// alteredNode is a node in memory whose Acquire or Members is altered.
type alteredNode struct {
	highlander.Cluster
	options func(*highlander.AcquireOptions)
	lease   func(highlander.Lease) highlander.Lease
	list    func([]highlander.Member) []highlander.Member
}

func (n alteredNode) Members(ctx context.Context) ([]highlander.Member, error) {
	members, err := n.Cluster.Members(ctx)
	if n.list != nil {
		members = n.list(members)
	}
	return members, err
}

func reversed(members []highlander.Member) []highlander.Member {
	slices.Reverse(members)
	return members
}

func alwaysThree([]highlander.Member) []highlander.Member {
	return []highlander.Member{{Node: "a#1"}, {Node: "b#1"}, {Node: "c#1"}}
}

func (n alteredNode) Acquire(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
	if n.options != nil {
		n.options(&opts)
	}
	l, err := n.Cluster.Acquire(ctx, id, opts)
	if err != nil || n.lease == nil {
		return l, err
	}
	return n.lease(l), nil
}

func alter(altered alteredNode) func(Fixture) Fixture {
	return func(f Fixture) Fixture {
		open := f.Node
		f.Node = func(t *testing.T, name string) highlander.Cluster {
			n := altered
			n.Cluster = open(t, name)
			return &n
		}
		return f
	}
}

type (
	savesLate        struct{ highlander.Lease }
	sharesCheckpoint struct{ highlander.Lease }
	ignoresCondition struct{ highlander.Lease }
	getsNoMessages   struct{ highlander.Lease }
)

func (l savesLate) Save(ctx context.Context, data []byte) error {
	if l.Err() != nil {
		return nil
	}
	return l.Lease.Save(ctx, data)
}

func (l sharesCheckpoint) SaveForJob(ctx context.Context, data []byte) error {
	return l.Save(ctx, data)
}

func (ignoresCondition) SetCondition(highlander.Condition) {}

func (getsNoMessages) Messages() <-chan string { return nil }

type ignoresPin struct{ highlander.Lease }

func (ignoresPin) Pin() bool { return true }

func preemptersFirst(opts *highlander.AcquireOptions) {
	if opts.Placement.PreemptAfter > 0 {
		opts.Placement.Priority += 100
	}
}
