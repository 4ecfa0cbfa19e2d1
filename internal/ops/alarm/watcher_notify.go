package alarm

import (
	"context"
	"errors"
	"time"

	"highlander"
	"highlander/internal/ops/problems"
)

// lastAttempts is how often a process that is about to exit tries the calls that are due.
const lastAttempts = 3

// The watcher calls --notify on its own goroutine, and saves the result before it does anything else.
// So the lease never moves during a call, and only the death of a node repeats one.

func (w *Watcher) updateNotifications() {
	if w.to.Notify == nil {
		w.tracker.notifications, w.tracker.warnings.notifications = nil, nil // of a replica that had the flag
		return
	}
	w.tracker.updateNotifications(time.Now())
}

// notifyNext makes one call, if one is due. A call takes time, so a new round precedes the next one.
func (w *Watcher) notifyNext(ctx context.Context) {
	if ctx.Err() != nil {
		return
	}
	if n, m := w.nextCall(); n != nil {
		w.call(ctx, n, m)
		w.Wake()
	}
}

// setHint tells status when --notify begins or ceases to keep failing.
func (w *Watcher) setHint(keepsFailing bool) {
	if w.to.Hint == nil || keepsFailing == w.isHinted {
		return
	}
	if w.isHinted = keepsFailing; keepsFailing {
		w.to.Hint.SetHint(problems.NotifyFailsHint)
	} else {
		w.to.Hint.SetHint("")
	}
}

// notifyAll makes the last calls of this process. Those that keep failing are left to the next replica.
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

// pauseBeforeExit returns the pause after one of the last attempts. It is short in a deploy, but a command
// that ends, such as a migration, may have no next replica for weeks.
func (w *Watcher) pauseBeforeExit(attempt int) time.Duration {
	if w.program.NoRestart || w.hasFailed.Load() {
		return time.Duration(attempt) * 5 * time.Second
	}
	return time.Second
}

func (w *Watcher) nextCall() (*notification, Message) {
	_, isHeld := w.checkpointer()
	return w.tracker.nextCall(time.Now(), isHeld && w.isLoaded && w.saved != nil)
}

// call runs the command, and saves the result even if ctx has ended meanwhile.
func (w *Watcher) call(ctx context.Context, n *notification, m Message) (ok bool) {
	err := w.to.Notify(m)
	w.tracker.observeCall(time.Now(), n, m, err)
	w.save(context.WithoutCancel(ctx))
	return err == nil
}

// acquireForLastRound takes the lease unless another replica goes on watching. A command of "highlander
// run" may end before the lease has arrived.
func (w *Watcher) acquireForLastRound(ctx context.Context) {
	wait := requestTimeout
	if w.hasFailed.Load() {
		wait += interval // a replica that keeps the lease for so long has seen the failure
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
