package highlander

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// scope is what a supervisor learns from the singleton or supervisor above it. It travels in the
// context, so it also reaches a supervisor that a child builds in its own Serve. But the
// child is the program's own function, which may keep that supervisor running after it has returned,
// or go on after the supervisor has given up. Hence two rules:
//
//   - A scope stops nothing that the context would not stop: see [enterScope].
//   - The end of a supervisor concerns those above only if the function returns it: see [escalationOf].
type scope struct {
	path        string // of the child that has this scope; empty at the top of a program
	maxRestarts int
	window      time.Duration
	logger      func() *slog.Logger // of a logger that never blocks; nil at the top of a program
	plainLog    *slog.Logger        // that logger without the id of the singleton above
	report      func(treeReport)    // to the singleton above
	overruns    *overruns
	stopping    *stoppingChildren
	singleton   *Singleton // of the child that has this scope, if a supervisor serves it
	owner       *Singleton // that runs the child that has this scope; nil if a supervisor runs it

	// top is the supervisor at the top of the program, and topStops is closed when that begins to stop.
	// Both are nil below a singleton.
	top      *Supervisor
	topStops chan struct{}

	run *childRun // of the child that has this scope; nil at the top of a program

	// isWithin reports whether match accepts the running child that has this scope, or a child above it.
	isWithin func(match func(*member) bool) bool

	// draining ends when a supervisor above is going to stop this child, before it is the child's
	// turn. Singletons below stop then.
	draining context.Context

	// urgent ends when there is no time to stop children one after another. Its cause is theirs.
	urgent context.Context

	// abort ends the outermost supervisor with an [ErrOverrun]. It is nil if there is no supervisor above.
	abort func(error)
}

type scopeKey struct{}

// isRemoved reports whether the child is stopping because it, or a child above it, was removed.
func (s *scope) isRemoved() bool { return s.isWithin((*member).isRemoved) }

// newRun prepares the run of the child that has this scope.
func (s *scope) newRun(ctx context.Context) *childRun {
	s.run = newChildRun(context.WithValue(ctx, scopeKey{}, s))
	return s.run
}

// enterScope returns the scope of a supervisor or singleton that is served with ctx. Call leave when
// its Serve returns.
//
// A function may pass on a context of its own, such as that of an errgroup or of
// context.WithoutCancel. Whether that context will end with the function's cannot be known in advance.
// So nothing below is drained early, and a stop is urgent only if the context ends while the function runs.
func enterScope(ctx context.Context) (_ *scope, leave func()) {
	above, ok := ctx.Value(scopeKey{}).(*scope)
	if !ok {
		return &topScope, func() {}
	}
	if ctx.Done() == above.run.ctx.Done() {
		return above, func() {}
	}

	own := *above
	urgent, hurry := context.WithCancelCause(context.Background())
	own.draining, own.urgent = context.Background(), urgent
	passOnUrgency := func() {
		if ctx.Err() != nil && above.urgent.Err() != nil && !above.run.hasReturned() {
			hurry(context.Cause(above.urgent))
		}
	}
	unwatchCtx, unwatchAbove := context.AfterFunc(ctx, passOnUrgency), context.AfterFunc(above.urgent, passOnUrgency)
	return &own, func() {
		unwatchCtx()
		unwatchAbove()
	}
}

// topScope is the scope at the top of a program. It does not change.
var topScope = scope{
	maxRestarts: DefaultMaxRestarts,
	window:      DefaultWindow,
	report:      func(treeReport) {},
	isWithin:    func(func(*member) bool) bool { return false },
	draining:    context.Background(),
	urgent:      context.Background(),
}

// treeReport tells a singleton about a child of a supervisor below it.
type treeReport struct {
	kind   treeReportKind
	path   string
	err    error         // names the child
	inRow  int           // failures of that child; zero after a clean exit
	pause  time.Duration // before its restart
	pauses int           // in a row, including this one; zero without a pause

	lasted time.Duration // for how long that child was healthy; zero for a supervisor
}

type treeReportKind int

const (
	childRestarts  treeReportKind = iota // it has ended, and is run again
	childEscalates                       // it has failed too often, and its supervisor gives up
	givingUpBegins                       // a supervisor has given up, and stops its other children
	givingUpEnds                         // that supervisor returns
	escalationEnds                       // a supervisor that has given up is run again, because of Child.Backoff
	childFails                           // it has failed, and its supervisor does not restart it
	childRetires                         // it never runs again in this run of its supervisor
	childIsStuck                         // it does not stop, which holds up a restart or an escalation
)

// escalation is the error of a supervisor that the supervisors above it must not restart.
type escalation struct {
	err    error
	reason escalationReason
	to     *scope // of the run in which the supervisor was served; nil at the top of a program
}

// escalate returns the error of a supervisor that was served with ctx.
func escalate(ctx context.Context, reason escalationReason, err error) error {
	to, _ := ctx.Value(scopeKey{}).(*scope)
	return &escalation{err: err, reason: reason, to: to}
}

// escalationOf returns the escalation with which a run of a child has ended, or nil.
//
// An error may wrap escalations that were handled already, by a nested singleton or by the
// supervisor of a [Temporary] subtree. Those were addressed to another run, and do not count.
func escalationOf(kind childKind, run *childRun) *escalation {
	e, ok := errors.AsType[*escalation](run.err)
	if !ok || e.to != run.ctx.Value(scopeKey{}) {
		return nil
	}
	if kind.supervisor == nil && e.reason == singletonEnded {
		return nil
	}
	return e
}

func (e *escalation) Error() string { return e.err.Error() }
func (e *escalation) Unwrap() error { return e.err }

type escalationReason int

const (
	failedTooFast  escalationReason = iota // more than MaxRestarts restarts within Window
	failedTooOften                         // more than MaxRestarts failures of one child in a row
	singletonEnded                         // a singleton or job has returned an error that a restart does not cure
)

// isFailure reports whether a child has kept failing, so that a later attempt may succeed.
func (r escalationReason) isFailure() bool { return r != singletonEnded }

// doneError is the error of a supervisor whose children are all done, and not all with success.
type doneError struct{ error }

func (e doneError) Unwrap() error { return e.error }

// overruns lists the supervised children that hold up a restart, an escalation or a move, because
// they have overrun their time to stop. All supervisors below a singleton share one list, as do
// those between the top of a program and its singletons.
type overruns struct {
	mu   sync.Mutex
	list []overrun
}

type overrun struct {
	run *childRun
	err error // names the child
}

func (o *overruns) add(run *childRun, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.list = slices.DeleteFunc(o.list, func(old overrun) bool { return old.run.hasReturned() })
	o.list = append(o.list, overrun{run, err})
}

// stuck returns an error that names the first of the children that is still running, or nil.
func (o *overruns) stuck() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, child := range o.list {
		if !child.run.hasReturned() {
			return child.err
		}
	}
	return nil
}

// stoppingChildren has the paths of the supervised children that were told to stop, and are not collected yet.
// Supervisors share it like [overruns], so that [ErrOverrun] can name a child.
type stoppingChildren struct{ paths sync.Map }

func (s *stoppingChildren) add(run *childRun, path string) { s.paths.Store(run, path) }
func (s *stoppingChildren) remove(run *childRun)           { s.paths.Delete(run) }

// anyRunning returns the path of a child that has not returned. It prefers a child to the supervisor above it.
func (s *stoppingChildren) anyRunning() (path string, found bool) {
	for run, p := range s.paths.Range {
		if !run.(*childRun).hasReturned() {
			path = max(path, p.(string))
		}
	}
	return path, path != ""
}
