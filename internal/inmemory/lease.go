package inmemory

import (
	"cmp"
	"context"
	"slices"
	"time"

	"highlander"
	"highlander/internal/hooks"
	"highlander/internal/placement"
)

// claim is one Acquire: it waits, then holds, then has ended. It is also the
// Lease that Acquire returns. Its fields are guarded by node.cluster.mu.
type claim struct {
	hooks.Ending // finished when the claim has ended, or is about to
	hooks.NoServer
	node *node
	id   string
	opts highlander.AcquireOptions

	granted chan struct{} // closed when the claim gets the lease
	token   uint64        // 0 while the claim waits
	since   time.Time
	expires time.Time
	timer   *time.Timer // ends the claim at expires

	ended     bool // it has left the queue
	condition highlander.Condition
	messages  chan string

	inheritedFailure *highlander.Failure
	wasForgotten     bool

	// For placement.
	queuedAt    time.Time
	inherited   instant // placement.Candidate.Inherited
	chosen      bool    // a move has made it the next in line
	askedToMove bool
	pinned      bool
	onProbation bool
	countsFrom  time.Time // the end of its probation
}

// messageBuffer is how many messages wait for a holder.
const messageBuffer = 4

// outweighs says whether this holder stays when it meets another one: the one from the larger
// side does, or else the one that has held the id longer.
func (cl *claim) outweighs(other *claim) bool {
	return cmp.Or(cl.node.weight-other.node.weight, other.since.Compare(cl.since), cmp.Compare(other.token, cl.token)) > 0
}

// win makes the claim the holder.
func (cl *claim) win(token uint64) {
	cl.recordStart()
	probation := placement.Probation(cl.record().history)
	cl.change(func() {
		cl.token, cl.since = token, time.Now()
		cl.onProbation, cl.countsFrom = probation > 0, cl.since.Add(probation)
	})
	cl.messages = make(chan string, messageBuffer)
	close(cl.granted)
}

// end takes the claim out of the queue. Only the first reason counts.
func (cl *claim) end(reason error) {
	if cl.ended {
		return
	}
	cl.ended = true
	cl.node.load.Remove(cl.spreadLoad())
	if cl.timer != nil {
		cl.timer.Stop()
	}
	claims := cl.node.cluster.claims
	claims[cl.id] = slices.DeleteFunc(claims[cl.id], func(other *claim) bool { return other == cl })
	cl.Finish(reason)
	cl.node.cluster.notify()
}

// quit ends the claim and hands over to the next in line.
func (cl *claim) quit() {
	cl.recordRelease()
	cl.end(highlander.ErrClosed)
	cl.node.cluster.grant(cl.id)
}

// expire tells the holder that its lease runs out, and ends it when it does.
func (cl *claim) expire() {
	cl.expires = time.Now().Add(cl.opts.StopWithin)
	cl.Finish(highlander.ErrLeaseLost)
	if cl.opts.StopWithin == 0 {
		cl.quit()
		return
	}
	cl.timer = time.AfterFunc(cl.opts.StopWithin, func() { _ = cl.Release(context.Background()) })
}

// Token returns the token.
func (cl *claim) Token() uint64 {
	cl.node.cluster.mu.Lock()
	defer cl.node.cluster.mu.Unlock()
	return cl.token
}

// Expires is zero until Cluster.Expire.
func (cl *claim) Expires() time.Time {
	cl.node.cluster.mu.Lock()
	defer cl.node.cluster.mu.Unlock()
	return cl.expires
}

// SetCondition implements highlander.Lease.
func (cl *claim) SetCondition(condition highlander.Condition) {
	cl.node.cluster.mu.Lock()
	defer cl.node.cluster.mu.Unlock()
	if !cl.ended {
		cl.change(func() { cl.condition = condition })
	}
	if !cl.ended && cl.node.side() != alone && cl.record().holder == cl {
		cl.record().failure = cmp.Or(condition.Failure, cl.record().failure)
	}
}

// InheritedFailure returns the last failure of the id when the lease began.
func (cl *claim) InheritedFailure() *highlander.Failure { return cl.inheritedFailure }

// Confirm implements [hooks.Lease].
func (*claim) Confirm(context.Context) bool { return true }

// WasForgotten implements [hooks.Lease].
func (cl *claim) WasForgotten() bool { return cl.wasForgotten }

// Messages implements highlander.Lease.
func (cl *claim) Messages() <-chan string { return cl.messages }

// Release hands over to the next in line. It never fails.
func (cl *claim) Release(context.Context) error {
	cl.node.cluster.mu.Lock()
	defer cl.node.cluster.mu.Unlock()
	cl.quit()
	return nil
}
