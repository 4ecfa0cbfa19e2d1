package hooks

import (
	"context"
	"iter"
)

// Service is highlander.Service, which this package cannot import.
type Service interface {
	Serve(ctx context.Context) error
}

// Tree gives this package access to a supervisor. highlander.Supervisor embeds it under an
// unexported name. Tree must not have exported fields or methods, since they would become part of
// the public API. The zero value is a supervisor without children.
type Tree struct {
	walk    func(yield func(Service) bool)
	stuck   func() error
	own     func() bool
	dynamic func() bool
}

// NewTree returns a Tree for which walk implements [ServicesBelow], stuck implements [StuckChild],
// own implements [RunsOwnServices], and dynamic implements [IsDynamic] for the supervisor itself.
func NewTree(walk iter.Seq[Service], stuck func() error, own, dynamic func() bool) Tree {
	return Tree{walk, stuck, own, dynamic}
}

func (t *Tree) tree() *Tree { return t }

// Supervisor is a *highlander.Supervisor.
type Supervisor interface{ tree() *Tree }

// ServicesBelow returns every service below a supervisor, depth first: its children, the children
// of nested supervisors, the singleton of each job, and the child of each singleton.
func ServicesBelow(s Supervisor) iter.Seq[Service] {
	if walk := s.tree().walk; walk != nil {
		return walk
	}
	return func(func(Service) bool) {}
}

// StuckChild returns an error that names a child that has overrun its time to stop and holds up a
// restart or an escalation, or nil. It covers the supervisors above and below s, as far as no
// singleton lies between.
func StuckChild(s Supervisor) error {
	if stuck := s.tree().stuck; stuck != nil {
		return stuck()
	}
	return nil
}

// RunsOwnServices reports whether s is part of a running program that has services on every replica,
// besides its singletons and jobs. It covers the same supervisors as [StuckChild].
func RunsOwnServices(s Supervisor) bool {
	own := s.tree().own
	return own != nil && own()
}

// IsDynamic reports whether s or a supervisor below it expects children to come and go.
func IsDynamic(s Supervisor) bool {
	for service := range ServicesBelow(s) {
		if below, ok := service.(Supervisor); ok && below.tree().isDynamic() {
			return true
		}
	}
	return s.tree().isDynamic()
}

func (t *Tree) isDynamic() bool { return t.dynamic != nil && t.dynamic() }
