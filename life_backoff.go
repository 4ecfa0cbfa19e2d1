package highlander

import (
	"time"

	"highlander/internal/child"
	"highlander/internal/retry"
)

const (
	// firstBackoff is the first pause of WithBackoff, before the jitter.
	firstBackoff = time.Second

	// defaultMaxBackoff is the longest pause of [Serve], and of a singleton in a [Supervisor].
	defaultMaxBackoff = 30 * time.Second

	// yieldTime is how long a node whose child has failed lets other nodes queue up first.
	yieldTime = time.Second
)

// WithBackoff keeps Serve from returning [ErrTooManyRestarts]. When the child has failed more than
// [ChildSpec.MaxRestarts] times in a row or within [ChildSpec.Window], this node releases the lease,
// pauses while other nodes have their turn, and waits for the lease again. Each further
// failure leads to another pause, until the child has been healthy for a minute.
//
// The pauses double from one second up to maxPause, and each is shortened at random by up to
// one half. A maxPause of zero turns back-off off. A child that is done is not run again: see Restart.
//
// Without this option, maxPause is 30 seconds for [Serve] and for a singleton that is the child of a
// [Supervisor], and zero otherwise.
func WithBackoff(maxPause time.Duration) Option {
	return func(o *options) { o.maxBackoff = &maxPause }
}

// noteRun forgets earlier failures and pauses if a child that has returned was healthy for long enough.
func (l *life) noteRun(run *childRun) {
	healthyFor := l.policy.noteRun(run.healthyFor(), run.endedCleanly())
	if healthyFor >= child.StableAfter {
		l.pauses.Reset()
		if run.healthySince.Equal(run.startedAt) { // otherwise a supervised child has failed since
			l.held.update((*failureSeries).noteRecovery)
		}
	}
	l.demotion.NoteRun(healthyFor)
}

// showStable stops reporting earlier failures of a child that has proved stable.
func (l *life) showStable() {
	l.held.update((*failureSeries).noteRecovery)
	l.held.setCondition("")
}

// anotherNodeWaits reports whether the cluster knows of a node that would take the lease.
func (l *life) anotherNodeWaits() bool {
	holder, err := l.lookup()
	return err == nil && holder.Next != ""
}

// letOthersQueue waits until some node is next for the id, the id is free, or deadline has
// passed. On a server only the next node has a place in the queue, and the node that has just
// released the lease is the first to see that place vacant. Without this delay, two failing
// nodes could pass the lease back and forth while a good one waits.
func (l *life) letOthersQueue(deadline time.Time) {
	for time.Now().Before(deadline) {
		holder, err := l.lookup()
		if err != nil || holder.Next != "" || !retry.Sleep(l.ctx, holderPollInterval) {
			return
		}
	}
}
