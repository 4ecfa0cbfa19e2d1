package highlandertest

import (
	"context"
	"slices"
	"testing"

	"highlander"
	"highlander/internal/hooks"
)

// node and claim are a node in memory and its lease, with all their optional interfaces.
type (
	node interface {
		highlander.Cluster
		highlander.Inspector
		highlander.MemberLister
		highlander.MessageSender
		highlander.Mover
		highlander.Placer
		hooks.Hinter
	}
	claim interface {
		highlander.Lease
		highlander.Checkpointer
		highlander.ConditionSetter
		highlander.MessageReceiver
		hooks.JobLease
		InheritedFailure() *highlander.Failure
	}
)

// alteredNode is a node in memory, with all its optional interfaces, whose Acquire or Members is altered.
type alteredNode struct {
	node
	options func(*highlander.AcquireOptions)
	lease   func(claim) highlander.Lease
	list    func([]highlander.Member) []highlander.Member
}

func (n alteredNode) Members(ctx context.Context) ([]highlander.Member, error) {
	members, err := n.node.Members(ctx)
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
	l, err := n.node.Acquire(ctx, id, opts)
	if err != nil || n.lease == nil {
		return l, err
	}
	return n.lease(l.(claim)), nil
}

func alter(altered alteredNode) func(Fixture) Fixture {
	return func(f Fixture) Fixture {
		open := f.Node
		f.Node = func(t *testing.T, name string) highlander.Cluster {
			n := altered
			n.node = open(t, name).(node)
			return &n
		}
		return f
	}
}

type (
	savesLate        struct{ claim }
	sharesCheckpoint struct{ claim }
	ignoresCondition struct{ claim }
	getsNoMessages   struct{ claim }
)

func (l savesLate) Save(ctx context.Context, data []byte) error {
	if l.Err() != nil {
		return nil
	}
	return l.claim.Save(ctx, data)
}

func (l sharesCheckpoint) SaveForJob(ctx context.Context, data []byte) error {
	return l.Save(ctx, data)
}

func (ignoresCondition) SetCondition(highlander.Condition) {}

func (getsNoMessages) Messages() <-chan string { return nil }

type ignoresPin struct{ claim }

func (ignoresPin) Pin() bool { return true }

func preemptersFirst(opts *highlander.AcquireOptions) {
	if opts.Placement.PreemptAfter > 0 {
		opts.Placement.Priority += 100
	}
}
