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

	"highlander/internal/async"
	"highlander/internal/demotion"
)

// Singleton is the wrapper around a child on one node: it waits for the lease,
// runs the child, and stops it. It is a Service itself, so it goes wherever the
// child would have gone: into a [Supervisor], an errgroup, another Singleton.
type Singleton struct {
	cluster Cluster
	spec    ChildSpec
	kind    childKind // of spec.Service
	options options
	invalid error // what is wrong with the arguments of Wrap; Serve returns it
	exit    func(code int)

	afterLoss time.Duration // how long the child needs to stop when the lease is lost

	log    *slog.Logger // never blocks; nil before the first Serve without WithLogger
	events *async.Queue // of the observer's calls; nil without an observer
	queue  func(func()) // events.Call; tests replace it

	// They outlive a call of Serve, as checks that hang do. Each is nil without its option.
	healthChecker      *checker
	eligibilityChecker *checker

	// They outlive a call of Serve, as a supervisor calls it again after ErrTooManyRestarts.
	lastSeries failureSeries // as of the end of the last lease
	demotion   demotion.Demotion

	mu        sync.Mutex // guards what follows
	state     State
	node      string
	shown     *held // the lease that Status shows; nil without one
	restarts  int
	acquired  int
	conflicts int
	failures  Failures
	hung      bool
	settled   chan struct{} // closed when the child runs here no more; nil unless Move waits for that
}

// Wrap returns a Singleton that runs spec's child on one node of the cluster c.
// It acquires nothing and never fails: if spec or an option is not valid, Serve returns the error.
func Wrap(c Cluster, spec ChildSpec, opts ...Option) *Singleton {
	s := &Singleton{cluster: c, kind: kindOf(spec.Service), exit: os.Exit}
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
	s.spec, s.invalid = spec.withDefaults(s.kind)
	if s.invalid == nil {
		s.afterLoss = spec.shutdownAfterLoss(s.kind)
	}
	if s.invalid == nil && c == nil {
		s.invalid = fmt.Errorf("highlander: child %q: the Cluster is nil; a singleton needs one", spec.ID)
	}
	if err := s.options.validate(c); s.invalid == nil && err != nil {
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
//   - The cluster was closed ([ErrClosed]), or does not accept the id or the spec.
//
// When the lease is lost, the child is told to stop with the cause [ErrConflict]
// or [ErrLeaseLost] and waited for; then Serve waits for the lease again. That
// does not count as a restart.
//
// The order stop, wait, release holds without exception: Serve does not return
// before the child has, however long that takes, and the lease is not released
// before that. Nothing that Serve started outlives it, except an observer, a
// logger or a check that hangs: Serve waits a second for them.
//
// Serve may be called again after it has returned, and starts anew. While it
// runs, a second call is refused with an error.
//
// Unlike the function [Serve] and [Supervisor.Serve], it does not return nil after a clean stop:
//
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
	defer s.show(Idle, nil)
	return newLife(ctx, s).run()
}

// validate returns what is wrong with the arguments of Wrap, or with a supervisor that is the child.
func (s *Singleton) validate() error {
	if s.invalid == nil && s.kind.supervisor != nil {
		return s.kind.supervisor.validate(s.spec.ID)
	}
	return s.invalid
}

// plannedShutdown returns how long the child may take to stop while it keeps its lease. A job
// drains first.
func (s *Singleton) plannedShutdown() time.Duration {
	if s.kind.job != nil {
		return s.spec.Shutdown + s.kind.job.DrainTime()
	}
	return s.spec.Shutdown
}

// String returns the name of the singleton for logs, as supervisors show it.
func (s *Singleton) String() string { return fmt.Sprintf("singleton %q", s.spec.ID) }

// begin claims the singleton for one call of Serve.
func (s *Singleton) begin() error {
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

// Option changes how a Singleton behaves; see Wrap.
type Option func(*options)

type options struct {
	logger          *slog.Logger // nil: chosen when Serve starts
	observer        func(Event)  // nil: none
	releaseWhenDone bool
	exitOnOverrun   bool
	maxBackoff      *time.Duration    // nil: the default; zero: no back-off
	maxWait         *time.Duration    // nil: no limit
	health          *HealthCheck      // nil: none
	eligibility     *Eligibility      // nil: always eligible
	placement       *placementOptions // nil: none
}

func (o *options) validate(c Cluster) error {
	var err error
	if o.maxBackoff != nil {
		err = notNegative("the argument of WithBackoff", *o.maxBackoff)
	}
	if o.maxWait != nil {
		err = cmp.Or(err, notNegative("the argument of WithMaxWait", *o.maxWait))
	}
	if o.health != nil {
		err = cmp.Or(err, o.health.validate())
	}
	if o.eligibility != nil {
		err = cmp.Or(err, o.eligibility.validate())
	}
	if o.placement != nil {
		err = cmp.Or(err, o.placement.validate(c))
	}
	return err
}

func notNegative[T int | time.Duration](name string, value T) error {
	if value < 0 {
		return fmt.Errorf("%s is %v; it must not be negative", name, value)
	}
	return nil
}

// WithLogger logs to logger instead of slog.Default or, for the child of a supervisor,
// [Supervisor.Logger]. The steps of a take-over
// are logged at level info, failures of the child at warn, giving up at error,
// and the id in use at debug. A log that is slow or hangs delays nothing: up to
// a thousand lines wait for it, further ones are dropped and counted. Only the method
// Enabled of its handler must not block.
func WithLogger(logger *slog.Logger) Option {
	return func(o *options) { o.logger = logger }
}

// WithObserver calls observe for every Event, in the order in which they
// happen; of several observers, the last one given counts. There is one call at
// a time, and the singleton does not wait for it, so an event may be out of date
// when observe is called. When a thousand events wait for observe to return,
// further ones are dropped, and their number is logged. Before Serve returns,
// observe has been called for every event, unless that takes more than a second. A
// panic in observe is logged and has no other effect.
func WithObserver(observe func(Event)) Option {
	return func(o *options) { o.observer = observe }
}

// WithReleaseWhenDone makes Serve release the lease and return as soon as the child is
// done. Without it this node keeps the lease as long as it can, so that no other node runs
// the child a second time. Do not use it under a supervisor that restarts services that
// have returned, as suture does.
func WithReleaseWhenDone() Option {
	return func(o *options) { o.releaseWhenDone = true }
}

// WithExitOnOverrun ends the process, with exit code 1, when the lease is lost
// and the child is still running shortly before another node may start: 200 ms
// before [Lease.Expires], of which the observer and the logger get one half at most.
// With this option the child is told to stop 200 ms earlier, so that it still has all
// of [ChildSpec.Shutdown]. If the cluster does not know when the lease expires, the
// process ends ChildSpec.Shutdown after the loss. If the lease expires while the machine
// is suspended, the process ends as soon as the machine runs again, unless the child returns at
// once. A goroutine cannot be killed, a process can.
//
// The process also ends if the child is unhealthy (see [WithHealthCheck]) and has not returned
// within ChildSpec.Shutdown. That includes a [Supervisor] with a child that overruns its
// [Child.Shutdown] in a restart, an escalation or a move. Otherwise a child may take as long as it
// likes to stop while the lease is kept: a mere shutdown never exits.
func WithExitOnOverrun() Option {
	return func(o *options) { o.exitOnOverrun = true }
}

// Serve keeps fn running on one node of the cluster c, until ctx ends. Every replica calls it with
// the same id: one runs fn, and the others wait to take over.
//
// fn must run until its context ends, and then return soon. If it returns earlier, even with nil,
// it is called again; for work that has an end, use [Run]. If it keeps failing, it moves to another
// node, and the nodes retry in turn with pauses of up to 30 seconds: see [WithBackoff].
//
// When ctx ends, Serve waits for fn, releases the lease and returns nil. It returns an error if an
// argument is not valid or the cluster is closed, or as an option says. For metrics, probes or the
// settings of [ChildSpec], use [Wrap].
func Serve(ctx context.Context, c Cluster, id string, fn func(context.Context) error, opts ...Option) error {
	spec := ChildSpec{ID: id}
	if fn != nil {
		spec.Service = ServiceFunc(fn)
	}
	opts = append([]Option{WithBackoff(defaultMaxBackoff)}, opts...)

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
// ErrShutdown. An fn that panicked has failed: errors.As finds a *PanicError.
func Run(ctx context.Context, c Cluster, id string, fn func(context.Context) error, opts ...Option) error {
	spec := ChildSpec{ID: id, Restart: Temporary}
	if fn != nil {
		spec.Service = ServiceFunc(fn)
	}
	opts = append(opts[:len(opts):len(opts)], WithReleaseWhenDone())
	return Wrap(c, spec, opts...).Serve(ctx)
}
