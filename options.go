package highlander

import (
	"cmp"
	"fmt"
	"log/slog"
	"math"
	"time"
)

// Option changes how a Singleton behaves; see Wrap.
type Option func(*options)

type options struct {
	logger          *slog.Logger // nil: chosen when Serve starts
	observer        func(Event)  // nil: none
	releaseWhenDone bool
	exitOnOverrun   bool
	shutdown        time.Duration     // zero: ChildSpec.Shutdown
	maxBackoff      *time.Duration    // nil: the default; zero: no back-off
	maxWait         *time.Duration    // nil: no limit
	health          *HealthCheck      // nil: none
	eligibility     *Eligibility      // nil: always eligible
	placement       *placementOptions // nil: none
}

func (o *options) validate() error {
	err := notNegative("the argument of WithShutdown", o.shutdown)
	if o.maxBackoff != nil {
		err = cmp.Or(err, notNegative("the argument of WithBackoff", *o.maxBackoff))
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
		err = cmp.Or(err, o.placement.validate())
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

// WithShutdown sets how long the child may take to stop, in place of [ChildSpec.Shutdown]. It is for
// [Serve] and [Run], whose function otherwise has [DefaultShutdown]. A function that takes longer after a
// lost lease, as in an outage of the server, ends them with [ErrOverrun].
//
// A longer time does not hold up the next node after a lost lease, so the function may run beside its
// successor for most of that time.
func WithShutdown(d time.Duration) Option {
	return func(o *options) { o.shutdown = d }
}

// WithExitOnOverrun ends the process, with exit code 1, when the lease is lost
// and the child is still running shortly before another node may start: 200 ms
// before [Lease.Expires], of which the observer and the logger get one half at most.
// With this option the child is told to stop 200 ms earlier, so that it still has all
// of [ChildSpec.Shutdown]. If the cluster does not know when the lease expires, the
// process ends ChildSpec.Shutdown after the loss. If the lease expires while the machine
// is suspended, the process ends as soon as the machine runs again, unless the child returns at
// once. Without this option, Serve returns [ErrOverrun] instead, which may be after another
// node has started the child.
//
// The process also ends if the child is unhealthy (see [WithHealthCheck]) and has not returned
// within ChildSpec.Shutdown. That includes a [Supervisor] with a child that overruns its
// [Child.Shutdown] in a restart, an escalation or a move, and a run of a job that has not returned
// within that time after its time-out or an operator's stop. Otherwise a child may take as long as it
// likes to stop while the lease is kept: a mere shutdown never exits.
func WithExitOnOverrun() Option {
	return func(o *options) { o.exitOnOverrun = true }
}

// WithBackoff makes [Singleton.Serve] pause and try again instead of returning
// [ErrTooManyRestarts]. When the child has failed more than [ChildSpec.MaxRestarts] times in a row
// or within [ChildSpec.Window], this node releases the lease, pauses so that other nodes can run
// the child, and then waits for the lease again. Each further failure leads to another pause, until
// the child has been healthy for a minute.
//
// The pauses double from one second up to maxPause, and each is shortened at random by up to one
// half. A maxPause of zero turns back-off off. Back-off does not restart a child that is done: see
// [Restart].
//
// Without this option, maxPause is 30 seconds for the function [Serve] and for a singleton that is
// the child of a [Supervisor], and zero otherwise.
func WithBackoff(maxPause time.Duration) Option {
	return func(o *options) { o.maxBackoff = &maxPause }
}

// WithMaxWait limits how long [Singleton.Serve] waits for the lease. Once d has passed, Serve
// returns an error that matches [ErrHeld] if another node or another call in this process holds the
// id, or [ErrIneligible] if this node fails its eligibility check. If d is zero, Serve gives up as
// soon as it sees another holder, which skips work that is already running elsewhere. The wait
// starts anew each time the child returns.
//
// An eligible node keeps waiting beyond d while the id is free or the cluster does not answer. Use
// the context to limit that wait.
func WithMaxWait(d time.Duration) Option {
	return func(o *options) { o.maxWait = &d }
}

// WithPriority ranks this node among the standbys of the id: the highest priority gets the lease
// next. The default is zero, and n must fit into an int32. A running child does not move to a node
// with a higher priority, unless that node has [WithPreempt].
//
// WithPriority, [WithPriorityNewest], WithPreempt and [WithSpread] are the placement options. With
// any of them, a node ranks behind all other standbys for a minute after its child was moved away,
// and for ten minutes after its child failed too often or was unhealthy.
func WithPriority(n int) Option {
	return placementOption(func(p *placementOptions) {
		p.Priority = int64(n)
		p.newest = false
	})
}

// WithPriorityNewest prefers the node that started last, so that a rolling deploy moves the child
// only once. It sets the priority to the start time of the process in Unix milliseconds, by this
// machine's clock, which is higher than any priority that [WithPriority] allows. With a cluster of
// package highlandertest, the priority is the start time of the simulated node.
func WithPriorityNewest() Option {
	return placementOption(func(p *placementOptions) {
		p.Priority = 0
		p.newest = true
	})
}

// WithPreempt moves a running child to this node if this node is next in line, has a higher
// priority than the holder, and has been waiting for the given duration. The holder's child is told
// to stop with the cause [ErrMoved], and this node starts its child when the holder's child has
// returned. A duration of zero turns preemption off.
//
// Use WithPreempt together with back-off (see [WithBackoff]). Otherwise a child that always fails
// on this node ends the program, and the program takes the id back each time it is restarted.
func WithPreempt(after time.Duration) Option {
	return placementOption(func(p *placementOptions) { p.PreemptAfter = after })
}

// WithSpread distributes the ids that have this option evenly over the nodes that wait for them.
// Among nodes of equal priority, the node that holds the fewest such ids gets the lease next. When
// the set of nodes has been stable for ten seconds, children are stopped with the
// cause [ErrMoved] and handed over until the counts are even. Ids whose children have just failed
// are counted separately, so that they do not keep healthy children moving.
//
// Set the option for an id on every node that waits for the id.
func WithSpread() Option {
	return placementOption(func(p *placementOptions) { p.Spread = true })
}

type placementOptions struct {
	Placement
	newest bool
}

func placementOption(set func(*placementOptions)) Option {
	return func(o *options) {
		if o.placement == nil {
			o.placement = new(placementOptions)
		}
		set(o.placement)
	}
}

func (p *placementOptions) validate() error {
	if p.Priority < math.MinInt32 || p.Priority > math.MaxInt32 {
		return fmt.Errorf("the argument of WithPriority is %d; %d to %d are allowed", p.Priority, math.MinInt32, math.MaxInt32)
	}
	return notNegative("the argument of WithPreempt", p.PreemptAfter)
}

var processStart = time.Now()

// simulatedNode is a Cluster that stands for a process of its own, as in package highlandertest.
type simulatedNode interface{ ProcessStart() time.Time }

// placement returns the Placement for the next Acquire.
func (s *Singleton) placement() Placement {
	options := s.options.placement
	if options == nil {
		return Placement{}
	}

	placement := options.Placement
	placement.GoLastFor = max(0, time.Until(s.lastUntil))
	if options.newest {
		placement.Priority = processStart.UnixMilli()
		if node, ok := s.cluster.(simulatedNode); ok {
			placement.Priority = node.ProcessStart().UnixMilli()
		}
	}
	return placement
}
