package highlander

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"highlander/internal/base/async"
	"highlander/internal/base/retry"
)

// life is one call of Serve, a state machine. Its states are the methods of type step. The
// goroutine of Serve runs them, and owns all fields:
//
//	joining -> waiting -> starting -> running -> failing -> starting ...    the child failed: restart
//	                                          |          -> releasing       too often within Window
//	                                          |          -> yielding        too often in a row
//	                                          |          -> handingOver     the runs of a job keep failing
//	                                          |          -> ineligible      a job may not start its run here
//	                                          -> unhealthy -> starting ...  no other node waits
//	                                          |            -> yielding      one does
//	                                          -> stopping -> releasing      ctx ended
//	                                          -> moving -> joining          another node is to run the child
//	                                          -> losing -> lost -> joining  the lease is lost
//	                                          |         -> abandoning       ... and the child does not return
//	                                          -> done -> releasing          the child is done, then ctx ended, or WithReleaseWhenDone
//	                                                  -> lost -> joining    ... or the lease is lost
//	handingOver -> yielding -> joining                                      after the pause of WithBackoff, if any
//	joining, waiting, starting -> ineligible -> waiting                     the eligibility check fails, then passes
//	waiting -> done                                                         the child was done before that
//
// If the lease is lost or ctx ends before the child is started, lost or releasing follows. If the
// lease is lost while stopping, moving or unhealthy, losing follows. Only starting starts the
// child. The lease is released only when no child runs. After a panic, cleanUp releases it.
//
// A [restartPolicy] decides whether the child may be restarted, and a [failureSeries] keeps the
// failure counts that users see.
type life struct {
	*Singleton
	ctx           context.Context // of Serve
	above         *scope
	held          *held         // nil without a lease
	child         *childRun     // nil unless it runs
	monitor       healthMonitor // of child
	tree          treeLink      // of child
	finished      *childRun     // the last run of a child that is done
	policy        restartPolicy
	restarting    bool      // the next start follows a failure
	waitingSince  time.Time // for WithMaxWait
	isAbandoned   bool      // Serve returns although the child runs
	nestedOverrun error     // the ErrOverrun that the child has returned, from a singleton within it
	err           error     // what Serve returns
}

// step is a state: it does its work and returns the next state, nil at the end.
type step func() step

// requestTimeout limits a request to the cluster that only keeps its status up to date.
const requestTimeout = 5 * time.Second

func newLife(ctx context.Context, s *Singleton, above *scope) *life {
	log, maxBackoff := slog.Default(), time.Duration(0)
	if above.singleton == s {
		log, maxBackoff = above.plainLog, retry.MaxChildBackoff
	}
	if s.log == nil {
		s.log = async.Logger(log)
	}
	if s.options.maxBackoff != nil {
		maxBackoff = *s.options.maxBackoff
	}

	return &life{
		Singleton: s,
		ctx:       ctx,
		above:     above,
		policy:    newRestartPolicy(&restartLimit{max: s.spec.MaxRestarts, window: s.spec.Window}, maxBackoff),
	}
}

// run goes through the states and returns what Serve returns.
func (l *life) run() error {
	defer l.finish()
	l.logStep(slog.LevelDebug, "singleton starts; its id is the uniqueness key", nil)
	l.logStopLimit()
	for next := step(l.joining); next != nil && l.nestedOverrun == nil; {
		next = next()
	}
	return cmp.Or(l.nestedOverrun, l.err)
}

// finish runs when Serve returns.
func (l *life) finish() {
	if l.isAbandoned {
		l.flush(exitGrace)
		go l.awaitAbandoned()
		return
	}
	defer l.show(Idle, nil)
	defer l.flush(async.FlushTime)
	l.cleanUp()
}

// end makes Serve return err, from a state without a lease.
func (l *life) end(err error) step {
	l.err = err
	return nil
}

// cleanUp keeps the order stop, wait, release if the cluster or a log handler panics in the
// goroutine of Serve: a supervisor may recover from that, and call Serve again. It also
// gives checks that were cancelled a moment to return.
func (l *life) cleanUp() {
	l.stopChecks()
	if l.child != nil {
		l.child.stop(ErrShutdown)
		<-l.child.returned
		l.forgetChild()
	}
	if l.held != nil {
		l.held.setCondition(ReasonFailed)
		_ = l.release()
		l.letGo()
	}
	deadline := time.Now().Add(async.FlushTime)
	l.healthChecker.wait(deadline)
	l.eligibilityChecker.wait(deadline)
}

// leaseEnded reports whether the lease is lost or about to run out. It looks at the clock as
// well: when the machine was suspended, the cluster may be late to notice.
func (l *life) leaseEnded() bool {
	expires := l.held.lease.Expires()
	return isClosed(l.held.lease.Done()) || !expires.IsZero() && l.untilExit(expires) == 0
}

// lossCause returns the cause with which a child is told to stop when its lease is lost.
func (l *life) lossCause() error {
	if errors.Is(l.held.lease.Err(), ErrConflict) {
		return ErrConflict
	}
	return ErrLeaseLost
}

// interrupted is what Serve returns because ctx ended.
func (l *life) interrupted() error {
	return fmt.Errorf("%w of child %q: %w", ErrShutdown, l.spec.ID, l.ctx.Err())
}

// lookup asks the cluster who holds the id, and does not wait long for the answer.
func (l *life) lookup() (Holder, error) {
	ctx, cancel := context.WithTimeout(l.ctx, lookupWithin)
	defer cancel()
	return l.cluster.Lookup(ctx, l.spec.ID)
}

// failure returns err, with which the child failed, in a form that does not match
// ErrShutdown. The child may run a Singleton of its own: when that one is shut
// down, its error must not make Serve look shut down.
func failure(err error) error {
	if errors.Is(err, ErrShutdown) {
		return errors.New(err.Error())
	}
	return err
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
