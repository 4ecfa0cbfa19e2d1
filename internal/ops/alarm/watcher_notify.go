package alarm

import (
	"context"
	"errors"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

// lastAttempts is how many times an exiting process tries to send the --notify messages that are due.
const lastAttempts = 3

// The watcher runs --notify synchronously in the goroutine of Run, and saves the result before it does anything
// else. It therefore never hands the reporter lease over between a call and the saving of its result, which
// would make the next holder repeat the call.

func (w *Watcher) updateNotifications() {
	if w.to.Notify == nil {
		// This replica has no --notify, so discard any notifications that it has loaded from the checkpoint.
		w.tracker.notifications, w.tracker.warnings.notifications = nil, nil
		return
	}
	w.tracker.updateNotifications(time.Now())
}

// notifyNext runs --notify for at most one message that is due. A call can take seconds, so the watcher
// inspects the cluster again before it makes the next call.
func (w *Watcher) notifyNext(ctx context.Context) {
	// The process is shutting down, which may have aborted the preceding inspection of the cluster. Leave the
	// remaining calls of --notify to Watcher.finish. It limits the number of attempts, and first inspects the
	// cluster again if this node holds the reporter lease.
	if ctx.Err() != nil {
		return
	}
	if n, m := w.nextCall(); n != nil {
		w.call(ctx, n, m)
		w.Wake()
	}
}

// setHint publishes whether --notify keeps failing on this node, so that "highlander status" can warn of it.
func (w *Watcher) setHint(keepsFailing bool) {
	if keepsFailing != w.isHinted {
		w.isHinted = keepsFailing
		w.hint(hooks.Hint{NotifyFails: keepsFailing})
	}
}

// notifyAll sends all --notify messages that are due before this process exits. If a call still fails after
// lastAttempts tries, the remaining messages are left to the next holder of the reporter lease.
func (w *Watcher) notifyAll(ctx context.Context) {
	w.updateNotifications()
	for attempt := 1; ; attempt++ {
		w.tracker.prepareForExit()
		isDone := true
		for n, m := w.nextCall(); n != nil && isDone; n, m = w.nextCall() {
			isDone = w.call(ctx, n, m)
		}
		if isDone || attempt == lastAttempts {
			return
		}

		select {
		case <-time.After(w.pauseBeforeExit(attempt)):
		case <-w.to.Done:
			return
		}
	}
}

// pauseBeforeExit returns how long an exiting process waits before it retries --notify. The pause is normally
// short, so as not to delay a deploy. It is longer for a command that runs only once, such as a migration,
// because weeks may pass before another replica starts and can send the message.
func (w *Watcher) pauseBeforeExit(attempt int) time.Duration {
	if w.program.NoRestart || w.hasFailed.Load() {
		return time.Duration(attempt) * 5 * time.Second
	}
	return time.Second
}

func (w *Watcher) nextCall() (*notification, Message) {
	return w.tracker.nextCall(time.Now(), w.holdsLease() && w.isLoaded && w.saved != nil)
}

// call runs --notify for m and saves the result, even if ctx has ended during the call.
func (w *Watcher) call(ctx context.Context, n *notification, m Message) (ok bool) {
	m.Retries = n.failures
	err := w.to.Notify(m)
	w.tracker.observeCall(time.Now(), n, m, err)
	w.save(context.WithoutCancel(ctx), requestTimeout) // short, since the process may be exiting
	return err == nil
}

// acquireForLastRound tries to get the reporter lease at shutdown, because the command of "highlander run" can
// end before the watcher has acquired the lease. If another replica holds the lease, it waits only if the child
// has failed on this node.
func (w *Watcher) acquireForLastRound(ctx context.Context) {
	wait := requestTimeout
	if w.hasFailed.Load() {
		// Wait long enough for another replica to check the cluster once. If that replica still holds the
		// reporter lease afterwards, it has seen this node's failure and will report it.
		wait += interval
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()

	holder, err := w.cluster.Lookup(ctx, w.leaseID)
	isFree := errors.Is(err, highlander.ErrNotHeld) || holder.Node == w.cluster.Node()
	if !isFree && !w.hasFailed.Load() {
		return
	}
	if l, err := w.cluster.Acquire(ctx, w.leaseID, highlander.AcquireOptions{}); err == nil {
		w.lease = l
		w.becomeReporter()
	}
}
