package highlander

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"highlander/internal/base/async"
	"highlander/internal/base/retry"
	"highlander/internal/hooks"
)

// Singleton is the wrapper around a child on one node: it waits for the lease,
// runs the child, and stops it. It is a Service itself, so it goes wherever the
// child would have gone: into a [Supervisor] or, with [WithBackoff], into an errgroup.
type Singleton struct {
	cluster Cluster
	spec    ChildSpec
	kind    childKind // of spec.Service
	options options
	invalid error // what is wrong with the arguments of Wrap; Serve returns it
	exit    func(code int)

	link // to the cluster's node, for the readiness probe

	log    *slog.Logger // never blocks; nil before the first Serve without WithLogger
	events *async.Queue // of the observer's calls; nil without an observer
	queue  func(func()) // events.Call; tests replace it

	// They outlive a call of Serve, as checks that hang do. Each is nil without its option.
	healthChecker      *checker
	eligibilityChecker *checker

	// They outlive a call of Serve, as a supervisor calls it again after ErrTooManyRestarts.
	lastSeries failureSeries // as of the end of the last lease
	lastUntil  time.Time     // this node goes last until then

	mu            sync.Mutex // guards what follows
	state         State
	node          string
	shown         *held // the lease that Status shows; nil without one
	restarts      int
	acquired      int
	conflicts     int
	failures      Failures
	hung          bool
	hungFollowers int           // the jobs of this singleton's set that are hung, even from an earlier lease
	settled       chan struct{} // closed when the child runs here no more; nil unless Move waits for that
}

// link is an alias, so that the embedded field is not exported.
type link = hooks.Link

// Wrap returns a Singleton that runs spec's child on one node of the cluster c.
// It acquires nothing and never fails: if spec or an option is not valid, Serve returns the error.
//
// Pass the Singleton to [Supervise], or give it [WithBackoff]. Otherwise it gives up after a few quick
// failures, and a short outage of the child's database can end every replica.
func Wrap(c Cluster, spec ChildSpec, opts ...Option) *Singleton {
	s := &Singleton{cluster: c, kind: kindOf(spec.Service), exit: os.Exit, link: hooks.LinkTo(hooks.NodeOf(c))}
	for _, opt := range opts {
		opt(&s.options)
	}
	if s.options.logger != nil {
		s.log = async.Logger(s.options.logger)
	}
	if s.options.observer != nil {
		s.events = async.NewQueue(s.eventsDropped)
		s.queue = s.events.Call
	}
	spec.Shutdown = cmp.Or(s.options.shutdown, spec.Shutdown)
	s.spec, s.invalid = spec.withDefaults(s.kind)
	if s.invalid == nil && c == nil {
		s.invalid = fmt.Errorf("highlander: child %q: the Cluster is nil; a singleton needs one", spec.ID)
	}
	if err := s.options.validate(); err != nil {
		s.invalid = fmt.Errorf("highlander: child %q: %w", spec.ID, err)
	}
	if h := s.options.health; h != nil {
		s.healthChecker = &checker{check: h.Check, timeout: h.Timeout}
	}
	if e := s.options.eligibility; e != nil {
		s.eligibilityChecker = &checker{check: e.Check, timeout: e.Timeout}
	}
	return s
}

// Serve waits for the lease of the child's id and runs the child while it has
// it, again and again, until one of these:
//
//   - ctx ends: the child is told to stop with the cause [ErrShutdown], waited
//     for, and then the lease is released. The error matches ErrShutdown and
//     ctx.Err(). No other error of Serve matches ErrShutdown.
//   - The child failed more often than spec allows: the lease is released, and
//     the error matches [ErrTooManyRestarts] and the last failure. Another node
//     takes over; if Serve is called again, it waits at the end of the queue.
//     With [WithBackoff], or as the child of a [Supervisor], Serve pauses instead of returning.
//   - The child is done, and [WithReleaseWhenDone] was given: the lease is
//     released. The error is the child's own, which may be nil.
//   - The time of [WithMaxWait] is up ([ErrHeld], [ErrIneligible]).
//   - The child is still running when its lease has ended and its [ChildSpec.Shutdown]
//     has passed. The error matches [ErrOverrun], and the program must exit.
//   - The cluster was closed ([ErrClosed]), or does not accept the id or the spec.
//
// When the lease is lost, the child is told to stop with the cause [ErrConflict]
// or [ErrLeaseLost] and waited for; then Serve waits for the lease again. That
// does not count as a restart.
//
// The order is always stop, wait, release: while the lease lasts, Serve waits for the
// child however long that takes. Nothing that Serve started outlives it, except a child
// after ErrOverrun, and an observer, a logger or a check that hangs: Serve waits a
// second for those three.
//
// If the server is away when Serve is about to return, and ctx has not ended, Serve waits for up
// to the ride-out of the cluster's URL, to record how the child has ended.
//
// Serve may be called again after it has returned, and starts anew. While it
// runs, a second call is refused with an error. After ErrOverrun, every Serve of the id
// in this process returns that error until the child has returned.
//
// Unlike the function [Serve] and [Supervisor.Serve], it does not return nil after a clean stop:
//
//	singleton := highlander.Wrap(cluster, spec, highlander.WithBackoff(30*time.Second))
//	if err := singleton.Serve(ctx); !errors.Is(err, highlander.ErrShutdown) {
//		return err
//	}
func (s *Singleton) Serve(ctx context.Context) error {
	if err := s.validate(); err != nil {
		return err
	}
	if err := s.begin(); err != nil {
		return err
	}
	defer hooks.NodeOf(s).NoteServing(s.spec.ID, s.spec.Restart == Temporary)()
	above, leave := enterScope(ctx)
	defer leave()
	return newLife(ctx, s, above).run()
}

// validate returns what is wrong with the arguments of Wrap, or with a supervisor that is the child.
func (s *Singleton) validate() error {
	if s.invalid == nil && s.kind.supervisor != nil {
		return s.kind.supervisor.validate(s.spec.ID)
	}
	return s.invalid
}

// shutdown returns ChildSpec.Shutdown or its default, which for a tree depends on its present children.
func (s *Singleton) shutdown() time.Duration {
	if s.kind.supervisor != nil {
		return cmp.Or(s.spec.Shutdown, s.kind.supervisor.shutdown())
	}
	return cmp.Or(s.spec.Shutdown, DefaultShutdown)
}

// shutdownAfterLoss returns how long the child needs to stop when its lease is lost. A supervisor
// then stops its children together.
func (s *Singleton) shutdownAfterLoss() time.Duration {
	if s.kind.supervisor != nil {
		return cmp.Or(s.spec.Shutdown, s.kind.supervisor.shutdownAfterLoss())
	}
	return s.shutdown()
}

// plannedShutdown returns how long the child may take to stop while it keeps its lease. A job
// drains first.
func (s *Singleton) plannedShutdown() time.Duration {
	if s.kind.job != nil {
		return s.shutdown() + s.kind.job.DrainTime()
	}
	return s.shutdown()
}

// String returns the name of the singleton for logs, as supervisors show it.
func (s *Singleton) String() string { return fmt.Sprintf("singleton %q", s.spec.ID) }

// ID returns the id of the child.
func (s *Singleton) ID() string { return s.spec.ID }

// begin claims the singleton for one call of Serve.
func (s *Singleton) begin() error {
	if localLeases.hasOverrun(s.processID()) {
		return overrunError{s.spec.ID, "it is still running from an earlier call of Serve"}
	}
	node := s.cluster.Node()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state != Idle {
		return fmt.Errorf("highlander: child %q: Serve is already running on this Singleton; Wrap the child again for another one", s.spec.ID)
	}
	s.state, s.node, s.restarts = Waiting, node, 0
	return nil
}

// Move has another node run the child: the child is told to stop with the cause [ErrMoved],
// which does not count as a restart, and the next node starts it when it has returned.
// This node waits for the lease again. If no other node waits, the child starts again here.
//
// Move returns when the child has returned and the lease was released, or when ctx ends. If
// the child does not run here, the error matches [ErrNotHeld]. The child itself must not wait for
// Move with a ctx that outlasts its own.
//
// On a server, Move fails and leaves the child running while new leases are paused, or while the
// server is away.
func (s *Singleton) Move(ctx context.Context) error {
	s.mu.Lock()
	h, runs := s.shown, s.shown != nil && s.state != Done
	if runs && s.settled == nil {
		s.settled = make(chan struct{})
	}
	settled := s.settled
	s.mu.Unlock()
	notHere := fmt.Errorf("highlander: child %q does not run on this node: %w", s.spec.ID, ErrNotHeld)
	if !runs {
		return notHere
	}
	if err := h.lease.CheckMove(); err != nil {
		return fmt.Errorf("highlander: move child %q: %w", s.spec.ID, err)
	}
	h.askToMove()
	select {
	case <-settled:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state == Done && s.shown == h { // the child ended by itself at that moment, and this node keeps the lease
		return notHere
	}
	return nil
}

// Serve keeps fn running on one node of the cluster c, and blocks until ctx ends. Every replica
// calls Serve with the same id: one replica runs fn, and the others wait to take over.
//
// fn must run until its context ends, and then return soon. If fn returns earlier, even with nil,
// it is called again; for work that has an end, use [Run]. If fn keeps failing, it moves to another
// node, and the nodes retry in turn with pauses of up to 30 seconds: see [WithBackoff].
//
// When ctx ends, Serve waits for fn, releases the lease and returns nil. It returns an error if an
// argument is not valid, if the cluster is closed, if an option such as [WithMaxWait] makes it
// give up, or if fn does not stop after a lost lease ([ErrOverrun]). End the program on that error.
// fn has five seconds to stop, unless [WithShutdown] allows more.
//
// For metrics, probes or the other settings of [ChildSpec], use [Wrap] instead, together with
// [Supervise] or WithBackoff.
func Serve(ctx context.Context, c Cluster, id string, fn func(context.Context) error, opts ...Option) error {
	spec := ChildSpec{ID: id}
	if fn != nil {
		spec.Service = ServiceFunc(fn)
	}
	opts = append([]Option{WithBackoff(retry.MaxChildBackoff)}, opts...)

	if err := Wrap(c, spec, opts...).Serve(ctx); !errors.Is(err, ErrShutdown) {
		return err
	}
	return nil
}

// Run runs fn once, on one node of the cluster c, then releases the lease of
// id and returns fn's error. It is for jobs such as migrations and reports; for
// a child that runs all the time, use [Serve].
//
// Replicas that call Run with the same id run fn one after the other, so fn
// must check whether its work is already done. If fn is told to stop because the
// lease is lost or moved or fn is unhealthy, fn runs again when this node has the lease,
// whatever fn returned. If ctx ends before fn does, fn is told to stop, and Run returns an
// error that matches [ErrShutdown] and ctx.Err(). No failure of fn matches
// ErrShutdown. An fn that panicked has failed: errors.As finds a *PanicError. If the error
// matches [ErrOverrun], fn is still running without its lease, and the program must exit: see [WithShutdown].
//
// Run is not a lock for each order, request or other short-lived key: every id stays on the server and
// in the memory of every node until a week after [Cluster.Forget], which Run does not call.
func Run(ctx context.Context, c Cluster, id string, fn func(context.Context) error, opts ...Option) error {
	spec := ChildSpec{ID: id, Restart: Temporary}
	if fn != nil {
		spec.Service = ServiceFunc(fn)
	}
	opts = append(opts[:len(opts):len(opts)], WithReleaseWhenDone())
	return Wrap(c, spec, opts...).Serve(ctx)
}
