package highlander

import (
	"context"
	"errors"
	"fmt"
	"time"

	"highlander/internal/hooks"
)

// State says where a Singleton is in its life.
type State int

const (
	// Idle: Serve is not running.
	Idle State = iota
	// Waiting: Serve waits for the lease.
	Waiting
	// Running: the child runs.
	Running
	// Stopping: the child was told to stop and has not returned yet, or the
	// lease is being released.
	Stopping
	// Done: the child has run and is not restarted; the lease is kept.
	Done
	// BackingOff: the child failed too often, and this node pauses before it waits for the
	// lease again. See WithBackoff.
	BackingOff
	// Ineligible: this node does not wait for the lease, because its eligibility check fails.
	// See WithEligibility.
	Ineligible
)

// String returns the name of s in lower case.
func (s State) String() string {
	names := [...]string{
		Idle: "idle", Waiting: "waiting", Running: "running", Stopping: "stopping", Done: "done",
		BackingOff: "backing-off", Ineligible: "ineligible",
	}
	if s < 0 || int(s) >= len(names) {
		return fmt.Sprintf("State(%d)", int(s))
	}
	return names[s]
}

// Status is a Singleton at one moment.
type Status struct {
	ID        string
	State     State
	Node      string    // this node; empty before the first Serve
	Holder    Holder    // who has the lease; zero if unknown or nobody, and without Next if this node has it
	Known     bool      // the cluster has answered who has the lease, or that nobody has
	Token     uint64    // of the lease this node has; zero without one
	Restarts  int       // of the child after failures, since Serve was called
	Acquired  int       // how often this node got the lease, since Wrap was called
	Conflicts int       // how often it lost the lease with ErrConflict, since Wrap was called
	Expires   time.Time // Lease.Expires of the lease this node has, or has lost while the child stops
	Hung      bool      // an unhealthy child, or a job's run that was stopped, has not returned within its Shutdown
}

// Running reports whether this node is the leader: the child is running here, has not been told to
// stop, and the lease is still valid. Unlike [Singleton.Status], Running never waits for the
// cluster, so a request handler may call it.
//
// The answer can be out of date as soon as it is returned. Work that must not overlap with the next
// holder belongs in the child, because the lease is kept until the child has returned.
func (s *Singleton) Running() bool {
	s.mu.Lock()
	state, held := s.state, s.shown
	s.mu.Unlock()
	return state == Running && hooks.IsHeld(held.lease)
}

// lookupWithin is how long Status waits for the cluster: less than the time-out of a
// Kubernetes probe, a second by default.
const lookupWithin = 500 * time.Millisecond

// Status returns what the singleton does now. It may be called at any time and
// concurrently. A node that has the lease answers at once; otherwise Holder is
// looked up in the cluster, which takes up to half a second when the cluster does
// not answer, and Holder is zero then.
func (s *Singleton) Status() Status {
	s.mu.Lock()
	held := s.shown
	status := Status{
		ID: s.spec.ID, State: s.state, Node: s.node, Restarts: s.restarts, Acquired: s.acquired, Conflicts: s.conflicts,
		Hung: s.hung || s.hungFollowers > 0,
	}
	s.mu.Unlock()

	if held != nil {
		status.Expires = held.lease.Expires()
	}
	switch {
	case s.invalid != nil:
	case held != nil && !isClosed(held.lease.Done()):
		status.Known, status.Token = true, held.lease.Token()
		status.Holder = Holder{ID: status.ID, Node: status.Node, Meta: s.spec.Meta, Token: status.Token, Since: held.since}
	default:
		ctx, cancel := context.WithTimeout(context.Background(), lookupWithin)
		defer cancel()
		holder, err := s.cluster.Lookup(ctx, status.ID)
		status.Known = err == nil || errors.Is(err, ErrNotHeld)
		if err == nil {
			status.Holder = holder
		}
	}
	return status
}

// Failures counts what has gone wrong with the child on this node since Wrap was called.
type Failures struct {
	// Exits is how often the child ended by itself and was due for a restart (EventFailed), plus
	// how often a child of a Supervisor inside the singleton failed.
	Exits     int
	Checks    int // how many health checks failed: EventCheckFailed
	Unhealthy int // how often the child became unhealthy: EventUnhealthy
}

// Failures returns the failure counts of this node since [Wrap] was called. It may be called at any
// time and concurrently, and does not contact the cluster.
func (s *Singleton) Failures() Failures {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failures
}

// show sets what Status shows, and ends the calls of Move when the child runs here no more.
func (s *Singleton) show(state State, h *held) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state, s.shown = state, h
	if s.settled != nil && (h == nil || state == Done) {
		close(s.settled)
		s.settled = nil
	}
}

// showHung sets Status.Hung. The probes know only the singleton of a set, so a job of the set passes it on to that.
func (l *life) showHung(hung bool) {
	l.mu.Lock()
	wasHung := l.hung
	l.hung = hung
	l.mu.Unlock()
	if hung == wasHung || !l.isFollower() {
		return
	}

	leader := l.above.owner
	leader.mu.Lock()
	defer leader.mu.Unlock()
	if hung {
		leader.hungFollowers++
	} else {
		leader.hungFollowers--
	}
}

// add increments a number that Status or Failures shows.
func (s *Singleton) add(number *int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*number++
}
