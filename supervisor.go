package highlander

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"highlander/internal/monitoring"
)

// Strategy says which children a [Supervisor] restarts when one of them fails.
type Strategy int

const (
	// OneForOne restarts only the child that failed.
	OneForOne Strategy = iota
	// OneForAll stops the other children, then restarts all of them.
	OneForAll
	// RestForOne stops the children that come after the one that failed, then restarts it and them.
	RestForOne
)

// Supervisor runs several services as one, and restarts those that fail, as a supervisor of OTP
// does. It is a [Service], so it can be the child of a [Singleton] or of another Supervisor. It can
// also be the top of a program, and hold its singletons and scheduled jobs.
//
// A singleton among its children backs off as with [Serve], unless it was given [WithBackoff], so a
// worker that keeps failing does not end the program. Any other child needs [Child.Backoff] for that.
//
// Create one with [Supervise]. Do not change its fields while it is served.
type Supervisor struct {
	// MaxRestarts is how many restarts of all children together are allowed within Window, and how
	// many failures of one child in a row, as in [ChildSpec]. The next failure escalates, unless the
	// child has [Child.Backoff]: see [Supervisor.Serve]. No restart is allowed if it is negative.
	//
	// If zero, it is that of the supervisor or singleton above, or [DefaultMaxRestarts].
	MaxRestarts int

	// Window is the time in which restarts are counted. If zero, it is that of the supervisor or
	// singleton above, or [DefaultWindow].
	Window time.Duration

	// Logger gets a line for each failure of a child. If nil, it is that of the supervisor or
	// singleton above, or [slog.Default]. A log that hangs delays nothing, as with [WithLogger].
	//
	// Singletons among the children use it too, unless they have WithLogger. A scheduled job does
	// not: set its own Logger.
	Logger *slog.Logger

	strategy Strategy
	children []member
	scope    atomic.Pointer[scope] // of the last call of Serve; nil before the first
	monitoredTree
}

// monitoredTree is an alias, so that the embedded field is not exported.
type monitoredTree = monitoring.Tree

// Supervise returns a [Supervisor] of children, which are listed in the order in which they start.
// Each is restarted whenever it returns, and has [DefaultShutdown] to stop; a [Child] changes that.
//
// Supervise starts nothing and never fails: if an argument is not valid, Serve returns the error.
func Supervise(strategy Strategy, children ...Service) *Supervisor {
	s := &Supervisor{strategy: strategy, children: newMembers(children)}
	s.monitoredTree = monitoring.NewTree(s.servicesBelow, s.stuckChild, s.runsOwnServices)
	return s
}

// Serve starts the children in order, and restarts them as the strategy says. It does not wait
// for a child to be ready before it starts the next one. It returns only when all children have,
// for one of these reasons:
//
//   - ctx ends. Serve returns nil.
//   - A child without [Child.Backoff] keeps failing, fast or slowly: see [Supervisor.MaxRestarts].
//     The error matches [ErrTooManyRestarts] and the last failure, and names the child. It escalates:
//     no supervisor above tries again, except with Child.Backoff. A singleton above treats it as a
//     child that has failed too often, so the tree moves to another node.
//   - All children are done: see [Restart]. Serve returns nil, or the errors of the [Temporary]
//     children that failed. A supervisor or singleton that has it as its child is done with it.
//   - A singleton or job among the children ends with another error than [ErrTooManyRestarts], such
//     as [ErrClosed], or a child is not valid. Serve returns that error.
//
// If a function returns the error of Serve, that is an ordinary failure of the function, unless a
// child has kept failing.
//
// Children stop in reverse order, with the causes that the child of a singleton gets. Each is told
// when the later ones have returned or used up their [Child.Shutdown]. There are two exceptions.
// Singletons and jobs are all told at the beginning, so that they drain together and take on no
// more work. And when the lease is lost, or the [ChildSpec.Shutdown] of the singleton above is up,
// all children are told at once.
//
// Serve may be called again, and starts anew.
func (s *Supervisor) Serve(ctx context.Context) error {
	return s.serve(ctx, func() {})
}

// serve is Serve. It calls started when it has started its children.
func (s *Supervisor) serve(ctx context.Context, started func()) error {
	above, leave := enterScope(ctx)
	defer leave()
	if err := s.validate(above.path); err != nil {
		return err
	}
	return newSupervision(ctx, s, *above).run(started)
}

// stuckChild implements [monitoring.StuckChild].
func (s *Supervisor) stuckChild() error {
	if scope := s.scope.Load(); scope != nil {
		return scope.overruns.stuck()
	}
	return nil
}

// runsOwnServices implements [monitoring.RunsOwnServices].
func (s *Supervisor) runsOwnServices() bool {
	scope := s.scope.Load()
	return scope != nil && scope.ownServices != nil && !isClosed(scope.ownServices)
}

// hasOwnServices reports whether a service below s runs without a singleton.
func (s *Supervisor) hasOwnServices() bool {
	return slices.ContainsFunc(s.children, func(m member) bool {
		if m.kind.supervisor != nil {
			return m.kind.supervisor.hasOwnServices()
		}
		return m.singleton == nil
	})
}

// servicesBelow implements [monitoring.ServicesBelow].
func (s *Supervisor) servicesBelow(yield func(monitoring.Service) bool) { s.walk(yield) }

// walk yields the services below s. It returns false as soon as yield does.
func (s *Supervisor) walk(yield func(monitoring.Service) bool) bool {
	for _, m := range s.children {
		if !walk(m.Service, yield) {
			return false
		}
	}
	return true
}

func walk(service Service, yield func(monitoring.Service) bool) bool {
	if isNil(service) {
		return true
	}
	if !yield(service) {
		return false
	}

	switch service := service.(type) {
	case *Supervisor:
		return service.walk(yield)
	case *Singleton:
		return walk(service.spec.Service, yield)
	case singletonOwner:
		return walk(service.Singleton(), yield)
	}
	return true
}

// validate returns the first thing that is wrong with s or a service below it. path names s.
func (s *Supervisor) validate(path string) error {
	err := notNegative("Supervisor.Window", s.Window)
	if s.strategy < OneForOne || s.strategy > RestForOne {
		err = fmt.Errorf("the Strategy is %d; OneForOne, OneForAll and RestForOne are allowed", s.strategy)
	}
	if err != nil {
		return fmt.Errorf("highlander: child %q: %w", cmp.Or(path, supervisorName), err)
	}

	for _, m := range s.children {
		if err := m.validate(joinPath(path, m.Name)); err != nil {
			return err
		}
	}
	return s.validateIDs()
}

// validateIDs refuses two singletons with one id: one of them would never run.
func (s *Supervisor) validateIDs() error {
	seen := map[string]bool{}
	for service := range s.servicesBelow {
		singleton, ok := service.(*Singleton)
		if !ok {
			continue
		}
		if seen[singleton.spec.ID] {
			return fmt.Errorf("highlander: two singletons or jobs in one supervisor have the id %q; each needs its own", singleton.spec.ID)
		}
		seen[singleton.spec.ID] = true
	}
	return nil
}

// shutdown returns how long s takes to stop if every child uses all of its time. Singletons stop
// together, the others one after another.
func (s *Supervisor) shutdown() time.Duration {
	var together, inTurn time.Duration
	for _, m := range s.children {
		if m.singleton != nil {
			together = max(together, m.Shutdown)
		} else {
			inTurn = addDurations(inTurn, m.Shutdown)
		}
	}
	return addDurations(together, inTurn)
}

// shutdownAfterLoss returns how long s takes to stop if all children are told at once.
func (s *Supervisor) shutdownAfterLoss() time.Duration {
	var longest time.Duration
	for _, m := range s.children {
		if m.kind.supervisor != nil {
			longest = max(longest, min(m.Shutdown, m.kind.supervisor.shutdownAfterLoss()))
		} else {
			longest = max(longest, m.Shutdown)
		}
	}
	return longest
}

// addDurations returns a + b, or the larger one if the sum overflows. Neither is negative.
func addDurations(a, b time.Duration) time.Duration { return max(a+b, a, b) }
