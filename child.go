package highlander

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime/debug"
	"strings"
	"time"

	"highlander/internal/base/safeerr"
	"highlander/internal/hooks"
)

// Service is something that runs until its context ends. It has the shape of suture.Service.
//
// Serve must return soon after ctx ends: the lease is released only after it has returned.
// [context.Cause] then says why: [ErrShutdown], [ErrMoved], [ErrUnhealthy], [ErrConflict] or
// [ErrLeaseLost]. A panic counts as a failure, as does every error, also suture.ErrDoNotRestart
// and a nil pointer of an error type: see [Restart]. Do not change an error after you have returned
// it, as it is logged later.
//
// A child may be run again, so Serve must work more than once. That of a *suture.Supervisor does
// not: build one where it is served, as in the example of [Wrap], or use [Supervise].
type Service interface {
	Serve(ctx context.Context) error
}

// ServiceFunc is a function as a Service.
type ServiceFunc func(ctx context.Context) error

// Serve calls f.
func (f ServiceFunc) Serve(ctx context.Context) error { return f(ctx) }

// Defaults for fields of ChildSpec that are zero.
const (
	DefaultShutdown    = 5 * time.Second
	DefaultMaxRestarts = 3
	DefaultWindow      = 5 * time.Second
)

// ChildSpec describes the child of a [Singleton].
type ChildSpec struct {
	// ID is the uniqueness key: of all singletons in the cluster with the same
	// ID, one runs its child. Required; at most MaxIDLen bytes of UTF-8
	// without control characters.
	ID string

	// Service is the child. Required.
	Service Service

	// Restart says when a child that ended by itself is run again. A Supervisor whose children
	// are all done is never run again.
	Restart Restart

	// Shutdown is how long the child may take to stop; DefaultShutdown if
	// zero. Serve waits for a child that takes longer only while its lease lasts: see ErrOverrun.
	//
	// It may be longer than a lease lasts, as the lease is renewed during a planned stop.
	// After a lost lease, another node may then start the child from LeaseInfo.Expires on.
	//
	// For a Supervisor, the default is the time that its children need one after another.
	Shutdown time.Duration

	// MaxRestarts is how many restarts are allowed within Window. At the next failure
	// Serve releases the lease and returns ErrTooManyRestarts. DefaultMaxRestarts if zero,
	// none if negative. There is no pause between restarts: see WithBackoff.
	//
	// A child that fails more slowly moves to another node, if one waits, after more than
	// MaxRestarts failures in a row. A healthy run of a minute resets that count, as does a
	// run that returns nil.
	//
	// A Supervisor within the child inherits MaxRestarts and Window, and makes the restarts itself.
	MaxRestarts int

	// Window is the time in which restarts are counted; DefaultWindow if zero.
	Window time.Duration

	// Meta is what Lookup tells others, such as the address the child listens
	// on. At most MaxMetaLen bytes of UTF-8 without control characters.
	Meta string
}

// childKind is what the type of a service says about how to run it. [Wrap] and [Supervise] find that
// out once. The zero value is a plain service.
type childKind struct {
	supervisor *Supervisor   // the service, if it is a supervisor
	job        hooks.Job     // nil unless the service is a job
	killMargin time.Duration // zero unless the service is a [hooks.Command]
	isCommand  bool          // the service is a [hooks.Command]
	isElector  bool          // the service is a [hooks.Elector]
}

func kindOf(service Service) childKind {
	switch service := service.(type) {
	case *Supervisor:
		return childKind{supervisor: service}
	case hooks.JobService:
		return childKind{job: service.Job}
	case hooks.Command:
		return childKind{isCommand: true, killMargin: service.KillMargin()}
	case hooks.Elector:
		return childKind{isElector: true}
	}
	return childKind{}
}

// withDefaults returns spec with its zero fields filled in, or an error if spec is not valid.
// Shutdown stays as it is: see [Singleton.shutdown].
func (spec ChildSpec) withDefaults(kind childKind) (ChildSpec, error) {
	if err := ValidateID(spec.ID); err != nil {
		return spec, fmt.Errorf("highlander: ChildSpec.ID: %w", err)
	}
	if err := validateChild("ChildSpec", spec.Service, spec.Restart, spec.Shutdown); err != nil {
		return spec, fmt.Errorf("highlander: child %q: %w", spec.ID, err)
	}
	if spec.Window < 0 {
		return spec, fmt.Errorf("highlander: child %q: ChildSpec.Window is %v; it must not be negative (zero means %v)", spec.ID, spec.Window, DefaultWindow)
	}
	if err := validateMeta(spec.Meta); err != nil {
		return spec, fmt.Errorf("highlander: child %q: ChildSpec.Meta: %w", spec.ID, err)
	}

	if kind.supervisor != nil && spec.Restart == Permanent { // it returns nil only when its children are done
		spec.Restart = Transient
	}
	if spec.Window == 0 {
		spec.Window = DefaultWindow
	}
	switch {
	case spec.MaxRestarts == 0:
		spec.MaxRestarts = DefaultMaxRestarts
	case spec.MaxRestarts < 0:
		spec.MaxRestarts = 0
	}
	return spec, nil
}

// validateChild checks the fields that ChildSpec and Child share. typeName is one of these two.
func validateChild(typeName string, service Service, restart Restart, shutdown time.Duration) error {
	bad := func(field string, value any, allowed string) error {
		return fmt.Errorf("%s.%s is %v; %s", typeName, field, value, allowed)
	}
	switch {
	case service == nil || service == (*Supervisor)(nil):
		return bad("Service", "nil", "a child needs one")
	case isSutureSupervisor(service):
		return bad("Service", "a *suture.Supervisor", "that can be served only once, and a child may be run again; "+
			"build it in a ServiceFunc: func(ctx context.Context) error { sup := suture.New(...); sup.Add(...); return sup.Serve(ctx) }")
	case restart < Permanent || restart > Temporary:
		return bad("Restart", restart, "Permanent, Transient and Temporary are allowed")
	case shutdown < 0:
		return bad("Shutdown", shutdown, "it must not be negative (zero means "+DefaultShutdown.String()+")")
	case isChild(service):
		return bad("Service", "a Child", "its settings would be ignored here: give its Service instead, and set them in this "+typeName)
	}
	return nil
}

func isChild(service Service) bool {
	switch service.(type) {
	case Child, *Child:
		return true
	}
	return false
}

// isSutureSupervisor reports whether service is a *suture.Supervisor of any major
// version. It compares the name of the type, as this package does not import suture.
// It does not detect a struct that embeds one.
func isSutureSupervisor(service Service) bool {
	t := reflect.TypeOf(service)
	return t.Kind() == reflect.Pointer && t.Elem().Name() == "Supervisor" &&
		strings.HasPrefix(t.Elem().PkgPath(), "github.com/thejerf/suture/")
}

// childRun is one run of the child of a singleton or supervisor, in a goroutine of its own.
type childRun struct {
	ctx        context.Context         // of the child
	cancel     context.CancelCauseFunc // of ctx
	returned   chan struct{}           // closed when the child has returned
	returnedAt time.Time               // valid once returned is closed
	err        error                   // the child's error; valid once returned is closed

	// For the goroutine of Serve.
	told         bool // the child was told to stop
	startedAt    time.Time
	healthySince time.Time     // the start, or the last restart of a supervised child that has failed; may lie ahead
	bestBefore   time.Duration // the longest healthy time before healthySince
	givingUp     int           // how many supervisors within it have given up and not returned; it is not healthy meanwhile
	passedAfter  time.Duration // from healthySince to the last health check that passed
	checkFailing bool          // a health check has failed since then
	unhealthy    error         // why the child is unhealthy; nil if it is not
}

// newChildRun prepares a run. Its context has the values of ctx, but does not end with it: it
// ends when the child is told to stop, with a cause.
func newChildRun(ctx context.Context) *childRun {
	now := time.Now()
	r := &childRun{returned: make(chan struct{}), startedAt: now, healthySince: now}
	r.ctx, r.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	return r
}

// serve calls the child and notes what it returned or panicked with.
func (r *childRun) serve(service Service) {
	defer close(r.returned)
	defer r.cancel(nil) // ends goroutines that the child left running
	r.err = errGoexit
	defer func() {
		if value := recover(); value != nil {
			r.err = &PanicError{Value: value, Stack: debug.Stack()}
		}
		r.returnedAt = time.Now()
	}()
	r.err = safeerr.Of(hooks.CallChild(func() error { return service.Serve(r.ctx) }))
}

// stop tells the child to stop and reports whether this was the first time. The
// child sees the first cause only.
func (r *childRun) stop(cause error) (first bool) {
	r.cancel(cause)
	first, r.told = !r.told, true
	return first
}

func (r *childRun) hasReturned() bool { return isClosed(r.returned) }

// endedCleanly reports whether a child that has returned did so by itself, and without an error.
func (r *childRun) endedCleanly() bool { return r.err == nil && !r.told }

// healthyFor returns for how long a child that has returned did its work. Health checks take
// time to give up on a child, and that time does not count.
func (r *childRun) healthyFor() time.Duration {
	return r.healthyUntil(r.returnedAt)
}

// healthyUntil returns the longest time before end in which the child was healthy.
func (r *childRun) healthyUntil(end time.Time) time.Duration {
	return max(r.bestBefore, r.healthyAt(end))
}

// healthyAt returns for how long the child has been healthy at a time, without a failure in its tree.
func (r *childRun) healthyAt(t time.Time) time.Duration {
	switch {
	case r.givingUp > 0:
		return 0
	case r.checkFailing:
		return r.passedAfter
	}
	return max(0, t.Sub(r.healthySince))
}

// noteTreeFailure ends a healthy time, because a supervised child has failed. Otherwise a tree that
// restarts a child for a minute would count as healthy. The next one begins after the child's pause.
func (r *childRun) noteTreeFailure(now time.Time, report treeReport) {
	r.bestBefore = r.healthyUntil(now)
	r.passedAfter = 0
	if resumeAt := now.Add(report.pause); resumeAt.After(r.healthySince) { // another child may pause for longer
		r.healthySince = resumeAt
	}

	switch report.kind {
	case givingUpBegins, childIsStuck: // a stuck child ends the whole run
		r.givingUp++
	case givingUpEnds:
		r.givingUp--
	}
}

var (
	errReturned = errors.New("the child returned without an error, but is to run all the time")
	errGoexit   = errors.New("the child called runtime.Goexit, as t.FailNow does")
)
