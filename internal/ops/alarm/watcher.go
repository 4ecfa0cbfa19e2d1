package alarm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/internal/hooks"
	"highlander/internal/ops/problems"
)

const (
	// interval is the pause between two rounds. In a round, the replica in charge inspects the cluster,
	// and each other replica looks up two ids. A node on a server answers both from its memory.
	interval = 2 * time.Second

	// clusterInterval is that pause for [WatchCluster], whose messages are not urgent.
	clusterInterval = 10 * time.Second

	// inspectTimeout is that of "highlander status".
	inspectTimeout = 5 * time.Second

	// requestTimeout limits any other request, and the whole last round.
	requestTimeout = time.Second
)

// Cluster is what a [Watcher] needs. Its leases must be a highlander.Checkpointer.
type Cluster interface {
	highlander.Cluster
	highlander.Inspector
	highlander.Mover
}

// Watcher reports the problems of a program, and their ends. Each replica runs one.
type Watcher struct {
	cluster   Cluster
	program   Program
	leaseID   string
	to        Receivers
	woken     chan struct{} // has an element when a round is due early
	failures  chan Message  // has a message of this node's singleton that the tracker has yet to take in
	hasFailed atomic.Bool   // the child has failed on this node, and is not restarted

	// The goroutine of Run owns these.
	tracker  *tracker
	lease    highlander.Lease // nil while this node waits for it
	isLoaded bool             // the tracker has the checkpoint of this lease
	saved    []byte           // that checkpoint; nil after a failed save
	isHinted bool             // the node's hint says that --notify keeps failing
}

// NewWatcher returns the watcher of a program on one node.
func NewWatcher(c Cluster, p Program, to Receivers) *Watcher {
	return &Watcher{
		cluster: c, program: p, leaseID: p.leaseID(), to: to,
		woken: make(chan struct{}, 1), failures: make(chan Message, 1), tracker: newTracker(p, c.Node()),
	}
}

// WatchCluster tells --notify of the warnings about hosts and the cluster, until ctx ends or the cluster
// is closed. Each process runs it, whatever its program, and the one that has the hidden lease sends them.
// Without --notify it returns at once.
func WatchCluster(ctx context.Context, c Cluster, to Receivers) {
	if to.Notify != nil {
		NewWatcher(c, Program{}, to).Run(ctx)
	}
}

// Wake starts a round now. It may be called concurrently.
func (w *Watcher) Wake() { signal(w.woken) }

// NoteSent tells the watcher that a singleton of this node has sent a message of [OfFailure]. It does not
// block, and may be called concurrently.
func (w *Watcher) NoteSent(m Message) {
	if m.Kind == problems.RunFailed || m.ID != w.program.IDs[0] { // a job stores its failures after an outage
		return
	}
	w.hasFailed.Store(m.Kind == problems.Failed)
	select {
	case w.failures <- m:
	default:
	}
}

// Run watches until ctx ends or the cluster is closed. End ctx only when the program is no longer
// served: a last round then sees how it has ended.
func (w *Watcher) Run(ctx context.Context) {
	for ctx.Err() == nil {
		moved := make(chan struct{}, 1)
		if !w.await(ctx, moved) {
			break
		}
		w.hold(ctx, moved)
	}
	w.finish(context.WithoutCancel(ctx))
	w.setHint(false)
}

// await runs rounds until this node has the lease, and reports false if it will not get it.
func (w *Watcher) await(ctx context.Context, moved chan struct{}) bool {
	acquired := make(chan highlander.Lease)
	go func() {
		l, err := w.cluster.Acquire(ctx, w.leaseID, highlander.AcquireOptions{OnMove: func() { signal(moved) }})
		if err != nil { // ctx has ended, or the cluster is closed
			l = nil
		}
		acquired <- l
	}()

	for {
		select {
		case w.lease = <-acquired:
			return w.lease != nil
		case m := <-w.failures:
			w.tracker.observeSent(m)
		case <-w.woken:
		case <-time.After(w.program.roundInterval()):
		}
		w.followHolder(ctx)
		if !w.tracker.isIdle() {
			w.round(ctx)
			w.notifyNext(ctx)
		}
		w.setHint(w.tracker.keepsFailing())
	}
}

// followHolder asks for the lease if this node holds the program's id, and tells the tracker who has
// the lease.
func (w *Watcher) followHolder(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	self := w.cluster.Node()
	if holder, err := w.cluster.Lookup(ctx, w.leaseID); err == nil || errors.Is(err, highlander.ErrNotHeld) {
		w.tracker.observeLease(holder.Node)
	}
	if w.program.isCluster() {
		return
	}
	if holder, err := w.cluster.Lookup(ctx, w.program.IDs[0]); err == nil && holder.Node == self {
		_ = w.cluster.Move(ctx, w.leaseID, self) // the next round tries again
	}
}

// hold runs rounds until the lease is lost or has to move, or ctx ends. After a loss this node stays
// in charge, as it may be the only one that can tell of an outage.
func (w *Watcher) hold(ctx context.Context, moved chan struct{}) {
	w.becomeReporter()
	for {
		w.round(ctx)
		w.notifyNext(ctx)
		w.setHint(w.tracker.keepsFailing())
		select {
		case m := <-w.failures:
			w.tracker.observeSent(m)
		case <-w.woken:
		case <-time.After(w.program.roundInterval()):
		case <-moved:
			w.tracker.resign()
			w.release(context.WithoutCancel(ctx))
			return
		case <-w.lease.Done():
			w.release(context.WithoutCancel(ctx))
			return
		case <-ctx.Done():
			return
		}
	}
}

// becomeReporter begins a lease.
func (w *Watcher) becomeReporter() {
	if setter, ok := w.lease.(highlander.ConditionSetter); ok {
		// Releases that list the id do not take it for work that should run.
		setter.SetCondition(highlander.Condition{Reason: highlander.ReasonFinished})
	}
	w.tracker.role, w.isLoaded = reporter, false
}

func (w *Watcher) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, w.endTimeout())
	defer cancel()
	_ = w.lease.Release(ctx) // the cluster goes on trying
	w.lease = nil
}

// endTimeout limits the requests at the end of a lease.
func (w *Watcher) endTimeout() time.Duration {
	return min(requestTimeout, hooks.ReleaseTimeout(w.lease))
}

// finish reports how the program has ended on this node, and releases the lease.
func (w *Watcher) finish(ctx context.Context) {
	if w.lease == nil && w.to.Notify != nil && !w.program.isCluster() {
		w.acquireForLastRound(ctx)
	}
	if len(w.failures) > 0 {
		w.tracker.observeSent(<-w.failures)
	}

	if w.lease != nil {
		defer w.release(ctx)
		ending, cancel := context.WithTimeout(ctx, w.endTimeout())
		defer cancel()
		w.round(ending)
	}
	w.notifyAll(ctx)
}

// round inspects the cluster, and sends what is due. It saves first, so that a node which dies at
// once does not have its successor repeat the message.
func (w *Watcher) round(ctx context.Context) {
	w.load(ctx)
	report, err := w.inspect(ctx)
	w.tracker.hasLease = w.lease != nil && hooks.IsHeld(w.lease)

	var messages []Message
	switch {
	case ctx.Err() != nil:
		return
	case err != nil:
		if w.tracker.hasLease { // as with ride-out
			err = fmt.Errorf("%w; the work may still be running", err)
		}
		messages = w.tracker.observeError(time.Now(), err)
	default:
		messages = w.tracker.observe(time.Now(), report)
	}

	w.updateNotifications()
	w.save(ctx)
	for _, m := range messages {
		w.to.Send(m)
	}
}

func (w *Watcher) inspect(ctx context.Context) (highlander.Report, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, inspectTimeout, fmt.Errorf("no answer within %v", inspectTimeout))
	defer cancel()
	return w.cluster.Inspect(ctx)
}

// checkpointer returns the checkpoint of the lease, if this node has that.
func (w *Watcher) checkpointer() (highlander.Checkpointer, bool) {
	c, ok := w.lease.(highlander.Checkpointer)
	return c, ok && hooks.IsHeld(w.lease)
}

// load reads the checkpoint once for each lease. After an error, the next round tries again.
func (w *Watcher) load(ctx context.Context) {
	c, ok := w.checkpointer()
	if !ok || w.isLoaded {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	if data, err := c.Load(ctx); err == nil {
		w.tracker.load(data)
		w.isLoaded, w.saved = true, data
	}
}

// save writes the checkpoint if it has changed. After an error, the next round tries again.
func (w *Watcher) save(ctx context.Context) {
	c, ok := w.checkpointer()
	data, included := w.tracker.encode()
	if !ok || !w.isLoaded || bytes.Equal(data, w.saved) {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := c.Save(ctx, data); err != nil {
		w.saved = nil // it may have been saved or not
		return
	}
	w.tracker.markStored(included)
	w.saved = data
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
