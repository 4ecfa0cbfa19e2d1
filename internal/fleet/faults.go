package fleet

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// The states of a node that others do not reach.
const (
	Frozen = "is frozen"
	CutOff = "is cut off"
)

// Stop ends a node as programs end: it stops its children first.
func (f *Fleet) Stop(n *Node) {
	f.Nodes = f.Others(n)
	_ = n.input.Close()
}

// Kill ends a node with SIGKILL.
func (f *Fleet) Kill(n *Node) {
	f.noteEnd(n)
	f.Nodes = f.Others(n)
	_ = n.cmd.Process.Kill() // it fails if the process has ended
}

// Freeze stops a node with SIGSTOP until Mend.
func (f *Fleet) Freeze(n *Node) {
	f.noteEnd(n)
	n.State = Frozen
	n.freeze()
}

// CutOff cuts a node of an embedded cluster off from all others until Mend.
func (f *Fleet) CutOff(n *Node) {
	f.noteEnd(n)
	n.State = CutOff
	f.cut()
}

// cut tells each node whom it does not reach.
func (f *Fleet) cut() {
	for _, n := range f.Nodes {
		beyond := slices.DeleteFunc(slices.Clone(f.Nodes), func(o *Node) bool { return (o.State == CutOff) == (n.State == CutOff) })
		var addrs []string
		for _, o := range beyond {
			addrs = append(addrs, o.Member.Addr)
		}
		f.order(order{Op: opCut, Addrs: addrs}, n)
	}
}

// Mend lets a frozen node go on, or ends the netsplit around one that is cut off.
func (f *Fleet) Mend(n *Node) {
	was := n.State
	n.State = ""
	switch was {
	case Frozen:
		n.wake()
	case CutOff:
		f.cut()
	}
}

func (f *Fleet) noteEnd(n *Node) {
	now := time.Now()
	for id := range n.Running {
		f.Ended[id] = now
	}
}

// TakeOver is what became of children when something happened to the node that ran them.
type TakeOver struct {
	From, To *Node
	Took     time.Duration
}

// TakeOver does something to the node that runs the children of ids: Stop, Kill, Freeze or CutOff.
// It waits until all run elsewhere, and no others. Took is from the return of the children after
// Stop, else from before the fault, to the last start; To is where that was.
func (f *Fleet) TakeOver(ctx context.Context, do func(*Fleet, *Node), ids ...string) (TakeOver, error) {
	old, at := f.Holders(ids[0])[0], time.Now()
	do(f, old)
	err := f.Until(ctx, "other nodes to run the child", func() bool {
		return running(f.Others(old)) == len(ids) && !f.Ended[ids[0]].Before(at)
	})
	if err != nil {
		return TakeOver{}, err
	}
	to, last := lastStart(f.Others(old))
	return TakeOver{old, to, last.Sub(f.Ended[ids[0]])}, f.settle(ctx)
}

// Heal ends the netsplit around a node that runs the child of id, as another one does. Took is
// from then until the node that was cut off has stopped its child; the other one runs it on.
func (f *Fleet) Heal(ctx context.Context, id string) (TakeOver, error) {
	alone := f.side(CutOff)[0]
	other := slices.DeleteFunc(f.Holders(id), func(n *Node) bool { return n == alone })[0]
	since, at := other.Running[id], time.Now()
	f.Mend(alone)
	if _, err := f.AwaitHolder(ctx, id); err != nil {
		return TakeOver{}, err
	}
	if other.Running[id] != since {
		return TakeOver{}, fmt.Errorf("%s has not kept its child, though it was on the larger side", other.Name)
	}
	return TakeOver{alone, other, f.Ended[id].Sub(at)}, f.settle(ctx)
}
