package highlander

import (
	"time"

	"highlander/internal/retry"
)

const (
	// stableAfter is how long a child has to be healthy for its earlier failures to be forgotten.
	stableAfter = time.Minute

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

// streak counts the consecutive failures of a child. A singleton keeps it across leases.
type streak struct {
	failures int
	cleanFor time.Duration // the sum of the last runs, if they have ended without an error
}

// noteRun forgets earlier failures if a child that has returned was healthy for long enough, and
// returns for how long it was. Runs that end without an error add up.
func (s *streak) noteRun(run *childRun) (healthyFor time.Duration) {
	healthyFor = s.cleanFor + run.healthyFor()
	s.cleanFor = 0
	if run.err == nil && !run.told {
		s.cleanFor = healthyFor
	}

	if healthyFor >= stableAfter {
		s.failures = 0
	}
	return healthyFor
}

// noteExit counts that the child has ended by itself with err, and reports whether it has now failed
// more than limit times in a row. A clean exit ends the streak, unless it exceeds the intensity:
// many programs work in rounds, and expect a restart.
func (s *streak) noteExit(err error, tooFast bool, limit int) (tooOften bool) {
	if err == nil && !tooFast {
		s.failures = 0
		return false
	}
	return s.noteFailure(limit)
}

// noteFailure reports whether the child has now failed more than limit times in a row.
func (s *streak) noteFailure(limit int) (tooOften bool) {
	s.cleanFor = 0
	s.failures++
	return s.failures > limit
}

// noteRun forgets earlier failures and pauses if a child that has returned was healthy for long enough.
func (l *life) noteRun(run *childRun) {
	healthyFor := l.streak.noteRun(run)
	if healthyFor >= stableAfter {
		l.pauses.Reset()
		if run.healthySince.Equal(run.startedAt) { // otherwise a supervised child has failed since
			l.failedInRow = 0
			l.held.lowerFailuresInRow(0)
		}
	}
	l.demotion.NoteRun(healthyFor)
}

// showStable stops reporting earlier failures of a child that has proved stable.
func (l *life) showStable() {
	l.failedInRow, l.tree.failuresBefore, l.tree.failuresOf = 0, 0, nil
	l.tree.inRowBefore = 0
	l.held.lowerFailuresInRow(0)
	l.setCondition("")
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
