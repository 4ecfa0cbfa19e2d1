package highlander

import (
	"context"
	"errors"
	"fmt"
	"time"
	"unicode"
	"unicode/utf8"

	"highlander/internal/base/safeerr"
)

// Cluster is where leases come from: a server, or package gossip, memory or
// highlandertest. One Cluster per process serves all its ids. All
// methods may be called concurrently.
type Cluster interface {
	// Node returns the name of this node, unique per start, as Holder.Node
	// shows it to others.
	Node() string

	// Acquire blocks until this call holds the lease of id, ctx ends
	// (context.Cause of it is returned), or the cluster is closed
	// (ErrClosed). Two calls for the same id compete, also within one
	// process. The node that Holder.Next names gets the lease next; with some
	// clusters the order of the others is random. Any other error is final for this
	// call: a bad id (ErrInvalidID) or an option the cluster refuses. Temporary
	// problems, such as a server that does not answer, are no error: Acquire keeps waiting.
	Acquire(ctx context.Context, id string, opts AcquireOptions) (Lease, error)

	// Lookup returns who holds id now, as far as this node knows, or
	// ErrNotHeld.
	Lookup(ctx context.Context, id string) (Holder, error)

	// Holders returns all holders this node knows of, sorted by id.
	Holders(ctx context.Context) ([]Holder, error)

	// Close ends every lease of this node and every waiting Acquire, then
	// leaves the cluster. It is idempotent. Stop the children first, with the
	// context of their Serve: Close does not wait for them.
	Close() error
}

// AcquireOptions are the options of one Acquire.
type AcquireOptions struct {
	// Meta is shown to others in Holder.Meta; at most MaxMetaLen bytes of
	// UTF-8 without control characters.
	Meta string

	// StopWithin is how much time the holder needs to stop: on clusters whose
	// leases run out, Lease.Done closes at least this long before Lease.Expires.
	// Not negative.
	StopWithin time.Duration

	// OnMove is called when somebody asks for the lease to move to another node. The
	// holder should release it soon. It may be called more than once, and must not block.
	OnMove func()

	// Placement ranks this node among the nodes that wait for the id. A cluster that does not
	// implement [Placer] ignores it.
	Placement Placement
}

// Validate returns an error, in one line, for options that no cluster accepts.
// Clusters call it in Acquire, after ValidateID.
func (o AcquireOptions) Validate() error {
	if err := validateMeta(o.Meta); err != nil {
		return fmt.Errorf("AcquireOptions.Meta: %w", err)
	}
	if o.StopWithin < 0 {
		return fmt.Errorf("AcquireOptions.StopWithin is %v; it must not be negative", o.StopWithin)
	}
	return o.Placement.validate()
}

// Holder is who has the lease of an id.
type Holder struct {
	ID    string    `json:"id"`
	Node  string    `json:"node"`           // Cluster.Node of the holder
	Meta  string    `json:"meta,omitempty"` // ChildSpec.Meta of the holder
	Token uint64    `json:"token"`          // fencing token
	Since time.Time `json:"since"`          // when the lease was won, by the clock of a node or the server
	Next  string    `json:"next,omitempty"` // Cluster.Node of the node that has the lease next; "" if nobody waits or the cluster does not know
}

// Lease is the exclusive right to run an id, until it is released or lost. All
// methods may be called concurrently.
type Lease interface {
	// Token returns the fencing token. It is larger than that of every
	// earlier lease of the id. After a healed netsplit the cluster may raise it
	// while the lease lasts, so call Token each time you use it. It does not fit
	// into 32 bits.
	Token() uint64

	// Done is closed when the lease is lost or about to run out, and after
	// Release.
	Done() <-chan struct{}

	// Err says why Done is closed: ErrConflict or ErrLeaseLost, or ErrClosed
	// after Release or Cluster.Close. It is nil before.
	Err() error

	// Expires returns the moment from which on another node may start, as far
	// as renewals are known now; zero while the cluster knows of no such time.
	// It no longer changes once Done is closed.
	Expires() time.Time

	// Release ends the lease, so that the next waiter gets it at once. It is
	// idempotent. The caller's child must have returned. An error means that
	// others may have to wait for the lease to run out; this node has given it up anyway.
	Release(ctx context.Context) error
}

// Why a child must stop: context.Cause of the child's context is one of these. All of
// them match ErrShutdown and [context.Canceled] with errors.Is.
var (
	// ErrShutdown is the cause when the program, or the supervisor above,
	// ends the singleton: the lease is still held while the child cleans up.
	// The error of Serve and Run then matches ErrShutdown, too; no failure does.
	ErrShutdown error = stopCause("highlander: shutdown")

	// ErrMoved is the cause when Singleton.Move, the command highlander move or placement has
	// another node run the child: the lease is still held while the child cleans up.
	ErrMoved error = stopCause("highlander: moved to another node")

	// ErrConflict is the cause when two nodes held the same id, as after a
	// healed netsplit, and this one has to stop. The other node's child is running.
	ErrConflict error = stopCause("highlander: another node holds the id")

	// ErrLeaseLost is the cause when the lease is gone or about to run out:
	// another node may start the child from Lease.Expires on.
	ErrLeaseLost error = stopCause("highlander: lease lost")

	// ErrUnhealthy is the cause when the child has failed its health checks: the lease is
	// still held while the child cleans up. See WithHealthCheck.
	ErrUnhealthy error = stopCause("highlander: the child is unhealthy")
)

var (
	// ErrTooManyRestarts is returned by Singleton.Serve, wrapping the last
	// failure, when the child failed more often than ChildSpec.MaxRestarts allows.
	ErrTooManyRestarts = errors.New("highlander: too many restarts")

	// ErrHeld is matched by the error of [Singleton.Serve] when the limit of [WithMaxWait] has
	// passed and another node, or another singleton in this process, holds the id. It is also
	// matched by the error of [Inspector.Forget] for an id that has a holder.
	ErrHeld = errors.New("highlander: the id is held")

	// ErrIneligible is matched by the error of [Singleton.Serve] when the limit of [WithMaxWait]
	// has passed and this node fails the check of [WithEligibility]. That error also wraps the
	// error of the check.
	ErrIneligible = errors.New("highlander: this node is not eligible")

	// ErrNotHeld is returned by Cluster.Lookup when nobody holds the id, and by
	// Singleton.Move when this node does not run the child.
	ErrNotHeld = errors.New("highlander: the id is not held")

	// ErrClosed is returned by the methods of a Cluster that was closed.
	ErrClosed = errors.New("highlander: cluster closed")

	// ErrInvalidID is matched by the error for an id that breaks the rules of
	// ChildSpec.ID.
	ErrInvalidID = errors.New("invalid id")
)

// stopCause is why a child must stop. It matches context.Canceled because net/http and other
// libraries return the cause of a context instead of its error, and their callers test for Canceled.
type stopCause string

func (e stopCause) Error() string        { return string(e) }
func (e stopCause) Is(target error) bool { return target == ErrShutdown || target == context.Canceled }

// PanicError is the failure of a child that panicked. It is what errors.As
// finds in Event.Err and in the error of Serve.
type PanicError struct {
	Value any    // what the child panicked with
	Stack []byte // of its goroutine, as from debug.Stack
}

// Error returns one line, without the stack.
func (e *PanicError) Error() string { return fmt.Sprintf("panic: %v", e.Value) }

// Unwrap returns Value if it is an error, else nil.
func (e *PanicError) Unwrap() error {
	err, _ := e.Value.(error)
	return safeerr.Of(err)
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
