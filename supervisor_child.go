package highlander

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"reflect"
	"runtime"
	"strings"
	"time"

	"highlander/internal/hooks"
)

// Child is a [Service] with settings for its [Supervisor]. Pass it to [Supervise] or
// [Supervisor.Add] in place of the bare service. A Child is not valid as the Service of another
// Child, or of a [ChildSpec], which has its own settings for the child of a singleton.
type Child struct {
	// Name identifies the child in errors, in logs and for [Supervisor.Remove]. If empty, it is the
	// id of a singleton or job, the result of the service's String method, or the name of its function
	// or type.
	Name string

	// Service is the child. Required.
	Service Service

	// Restart says whether a child that ended by itself is run again; the default is [Permanent]. A
	// child that ends and is not run again causes no restart of its siblings. When the strategy
	// restarts this child because a sibling has failed, a [Transient] child runs again even if it
	// was done, and a [Temporary] child is stopped and never runs again.
	Restart Restart

	// Shutdown is how long the supervisor waits for this child to stop before it tells the next
	// child to stop. The supervisor still waits for this child to return before it restarts
	// children or returns itself, because a goroutine cannot be killed.
	//
	// If zero, it is [DefaultShutdown], except for a supervisor, singleton or job, whose own
	// settings determine how long it may take to stop.
	Shutdown time.Duration

	// Backoff is the longest pause between restarts of a child that keeps failing. Setting it keeps
	// the child from ending its supervisor, as [WithBackoff] does for a singleton, so set it for a
	// child that depends on another service, such as a database. When the child has failed more
	// often than [Supervisor.MaxRestarts] allows, it is restarted after a pause. Each further
	// failure leads to another pause, until the child has run for a minute.
	//
	// The pauses double from one second up to Backoff, and each is shortened at random by up to one
	// half. Siblings that the strategy stops together with this child pause too. The restarts of
	// this child do not count towards the siblings' MaxRestarts. If the child is a supervisor, it
	// is restarted after a pause when it gives up.
	//
	// If Backoff is zero, a child that fails too often ends its supervisor. Backoff must be zero
	// for a singleton or job, because those have their own back-off.
	Backoff time.Duration
}

// Serve calls c.Service.Serve, which makes Child a [Service]. A [Supervisor] does not call this
// method for a Child that was passed to it directly. Serve returns an error if Restart, Shutdown or
// Backoff is set, because only a Supervisor can apply these settings.
func (c Child) Serve(ctx context.Context) error {
	if c.Restart != Permanent || c.Shutdown != 0 {
		return errors.New("highlander: Child.Restart or Child.Shutdown is set, and would be ignored here; pass the Child directly to Supervise")
	}
	if c.Backoff != 0 {
		return errors.New("highlander: Child.Backoff is set, and would be ignored here; pass the Child directly to Supervise")
	}
	return c.Service.Serve(ctx)
}

// singletonOwner is a service that is built on a singleton, such as a scheduled job.
type singletonOwner interface {
	Service
	Singleton() *Singleton
}

// member is a child of a supervisor.
type member struct {
	Child     // with the defaults of Name and Restart
	kind      childKind
	singleton *Singleton // Service or its singleton, if it has one
	subtree   *childList // of the first supervisor within Service, also through singletons; nil if there is none
	ownIDs    []string   // of the singletons above subtree
	position  int        // in the order of the starts

	// Guarded by treeMu.
	runs    []*childRun   // that have not returned; one for each call of Serve at most
	removed chan struct{} // made by Remove, and closed when the member is no longer listed
}

// supervisorName is the name of a supervisor that was given none.
const supervisorName = "supervisor"

func newMembers(services []Service) []*member {
	members := make([]*member, len(services))
	uses := map[string]int{}
	for i, service := range services {
		members[i] = newMember(service)
		uses[members[i].Name]++
	}

	for i, m := range members {
		for uses[m.Name] > 1 {
			m.Name = fmt.Sprintf("%s#%d", m.Name, i+1)
			uses[m.Name]++
		}
	}
	return members
}

func newMember(service Service) *member {
	m := &member{Service: service}
	if child, ok := service.(Child); ok {
		m.Child = child
	} else if child, ok := service.(*Child); ok && child != nil {
		m.Child = *child
	}
	if isNil(m.Service) {
		m.Name = cmp.Or(m.Name, "nil")
		return m
	}

	m.kind = kindOf(m.Service)
	switch service := m.Service.(type) {
	case *Singleton:
		m.singleton = service
	case singletonOwner:
		m.singleton = service.Singleton()
	}
	walk(m.Service, func(service hooks.Service) bool {
		switch service := service.(type) {
		case *Singleton:
			m.ownIDs = append(m.ownIDs, service.spec.ID)
		case *Supervisor:
			m.subtree = &service.children
		}
		return m.subtree == nil
	})

	switch {
	case m.kind.supervisor != nil:
		m.Name = cmp.Or(m.Name, supervisorName)
	case m.singleton != nil:
		m.Name = cmp.Or(m.Name, m.singleton.spec.ID)
	case m.Name == "":
		m.Name = nameOf(m.Service)
	}

	// These restart their own children, and return nil only when they are done.
	if m.Restart == Permanent && (m.kind.supervisor != nil || m.singleton != nil) {
		m.Restart = Transient
	}
	return m
}

// shutdown returns how long m may take to stop. For a tree, that depends on its present children.
func (m *member) shutdown() time.Duration {
	switch {
	case m.Shutdown != 0:
		return m.Shutdown
	case m.kind.supervisor != nil:
		return m.kind.supervisor.shutdown()
	case m.singleton != nil:
		return addDurations(max(0, m.singleton.plannedShutdown()), hooks.StopTimeout)
	case hooks.IsNotifier(m.Service):
		return hooks.NotifyTimeout + DefaultShutdown
	}
	return DefaultShutdown
}

// nameOf returns a name such as "main.reader" for a service that is not nil.
func nameOf(service Service) string {
	switch service := service.(type) {
	case fmt.Stringer:
		return service.String()
	case ServiceFunc:
		name := runtime.FuncForPC(reflect.ValueOf(service).Pointer()).Name()
		return strings.TrimSuffix(path.Base(name), "-fm") // the suffix of a method value
	}
	return strings.TrimPrefix(fmt.Sprintf("%T", service), "*")
}

func isNil(service Service) bool {
	v := reflect.ValueOf(service)
	return service == nil || (v.Kind() == reflect.Pointer || v.Kind() == reflect.Func) && v.IsNil()
}

// validate returns the first thing that is wrong with m or a service below it. path names m.
func (m *member) validate(path string) error {
	service := m.Service
	if isNil(service) {
		service = nil
	}
	if err := cmp.Or(validateChild("Child", service, m.Restart, m.Shutdown), m.validateBackoff()); err != nil {
		return fmt.Errorf("highlander: child %q: %w", path, err)
	}

	switch {
	case m.kind.supervisor != nil:
		return m.kind.supervisor.validate(path)
	case m.singleton != nil && m.singleton.validate() != nil:
		// Serve returns at once. A job's own error has more detail than its singleton's.
		ended, cancel := context.WithCancel(context.Background())
		cancel()
		return cmp.Or(failure(m.Service.Serve(ended)), m.singleton.validate())
	}
	return nil
}

func (m *member) validateBackoff() error {
	if m.Backoff > 0 && m.singleton != nil {
		return fmt.Errorf("Child.Backoff is %v; a singleton or job backs off by itself, so give it WithBackoff instead", m.Backoff)
	}
	return notNegative("Child.Backoff", m.Backoff)
}

// isWithin reports whether path names the child at root or one of its descendants.
func isWithin(path, root string) bool { return strings.HasPrefix(path+"/", root+"/") }

// joinPath returns the path of a child, such as "pipeline/ingest/reader".
func joinPath(parent, name string) string {
	if parent == "" {
		return name
	}
	return parent + "/" + name
}
