package highlander

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"highlander/internal/child"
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

// Restart says when a child that ended by itself is run again, as in OTP's
// child specifications.
type Restart int

const (
	// Permanent children are always restarted.
	Permanent Restart = iota
	// Transient children are restarted if they failed: returned an error or
	// panicked. A child that returned nil is done.
	Transient
	// Temporary children are never restarted: however they end, they are done.
	Temporary
)

// String returns the name of r in lower case.
func (r Restart) String() string {
	names := [...]string{Permanent: "permanent", Transient: "transient", Temporary: "temporary"}
	if r < 0 || int(r) >= len(names) {
		return fmt.Sprintf("Restart(%d)", int(r))
	}
	return names[r]
}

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
	// zero. Serve waits for a child that takes longer: see WithExitOnOverrun.
	//
	// It may be longer than a lease lasts, as the lease is renewed during a planned stop.
	// After a lost lease the child then has only until LeaseInfo.Expires.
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
	job        child.Job     // nil unless the service is a job
	killMargin time.Duration // zero unless the service is a [child.Killer]
}

func kindOf(service Service) childKind {
	switch service := service.(type) {
	case *Supervisor:
		return childKind{supervisor: service}
	case child.JobService:
		return childKind{job: service.Job}
	case child.Killer:
		return childKind{killMargin: service.KillMargin()}
	}
	return childKind{}
}

// withDefaults returns spec with its zero fields filled in, or an error if spec is not valid.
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

	if kind.supervisor != nil {
		spec.Shutdown = cmp.Or(spec.Shutdown, kind.supervisor.shutdown())
		if spec.Restart == Permanent { // a supervisor returns nil only when its children are done
			spec.Restart = Transient
		}
	}
	if spec.Shutdown == 0 {
		spec.Shutdown = DefaultShutdown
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

// shutdownAfterLoss returns how long the child needs to stop when its lease is lost. A supervisor
// then stops its children together. spec is valid, and has no defaults yet.
func (spec ChildSpec) shutdownAfterLoss(kind childKind) time.Duration {
	if kind.supervisor != nil {
		return cmp.Or(spec.Shutdown, kind.supervisor.shutdownAfterLoss(), DefaultShutdown)
	}
	return cmp.Or(spec.Shutdown, DefaultShutdown)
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
func isSutureSupervisor(service Service) bool {
	t := reflect.TypeOf(service)
	return t.Kind() == reflect.Pointer && t.Elem().Name() == "Supervisor" &&
		strings.HasPrefix(t.Elem().PkgPath(), "github.com/thejerf/suture/")
}

// MaxIDLen is the length of the longest id, in bytes.
const MaxIDLen = 255

// ValidateID returns an error, in one line, if an id is not valid. The error matches
// [ErrInvalidID]. Clusters call ValidateID first in Acquire and Lookup.
func ValidateID(id string) error {
	switch {
	case id == "":
		return fmt.Errorf("%w: it is empty; 1 to %d bytes of UTF-8 are allowed", ErrInvalidID, MaxIDLen)
	case len(id) > MaxIDLen:
		return fmt.Errorf("%w %.20q...: it has %d bytes; at most %d are allowed", ErrInvalidID, id, len(id), MaxIDLen)
	}
	if err := checkText(id); err != nil {
		return fmt.Errorf("%w %q: %w", ErrInvalidID, id, err)
	}
	return nil
}

// MaxMetaLen is the length of the longest ChildSpec.Meta, in bytes of UTF-8
// without control characters.
const MaxMetaLen = 512

// validateMeta returns an error, in one line, if a Meta is not valid.
func validateMeta(meta string) error {
	if len(meta) > MaxMetaLen {
		return fmt.Errorf("it has %d bytes; at most %d are allowed", len(meta), MaxMetaLen)
	}
	if err := checkText(meta); err != nil {
		return fmt.Errorf("%.60q: %w", meta, err)
	}
	return nil
}

// checkText returns an error for text that servers refuse to store or that
// would break a line of a log or a table.
func checkText(s string) error {
	if !utf8.ValidString(s) {
		return errors.New("it is not UTF-8")
	}
	for _, r := range s {
		if unicode.IsControl(r) {
			return fmt.Errorf("control character %U is not allowed", r)
		}
	}
	return nil
}
