package hooks

import "context"

// Role says how much depends on the node that calls a store.
type Role int

// The roles, from the most urgent.
const (
	NoNode   Role = iota // the call is a single request, and no watch may be running
	Holding              // a child or a stop depends on the next write
	Visiting             // a caller is waiting: the node is starting, or only reads, like "highlander status"
	Standby              // the store should spare the server
	Resting              // a standby in a crowd
)

type roleKey struct{}

// WithRole returns a context for the calls of a store. role must be safe for concurrent use.
func WithRole(ctx context.Context, role func() Role) context.Context {
	return context.WithValue(ctx, roleKey{}, role)
}

// RoleOf returns the present role of the node that has called a store.
func RoleOf(ctx context.Context) Role {
	if role, ok := ctx.Value(roleKey{}).(func() Role); ok {
		return role()
	}
	return NoNode
}

// IsStandby reports whether the role is [Standby] or [Resting].
func IsStandby(ctx context.Context) bool { return RoleOf(ctx) >= Standby }

// IsResting reports whether the role is [Resting].
func IsResting(ctx context.Context) bool { return RoleOf(ctx) == Resting }

// SingleRight is an optional interface of a store.Store on which creating a record needs every right that
// updating it needs. Its node is ready once its session is stored, and saves the renewal that would prove that.
type SingleRight interface{ CreateNeedsAllRights() }
