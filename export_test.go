package highlander

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"highlander/internal/connect/servererr"
	"highlander/internal/hooks"
)

const ExitMargin = hooks.ExitMargin

// SetExit replaces os.Exit in s.
func (s *Singleton) SetExit(exit func(code int)) { s.exit = exit }

// ReportAtOnce makes the singleton wait for its observer and its log, so that a
// test knows the order of everything.
func (s *Singleton) ReportAtOnce() {
	s.queue = func(call func()) { call() }
	s.log = s.options.logger
}

// endedLease is a lease that was lost.
type endedLease struct {
	Lease
	done chan struct{}
}

func newEndedLease() *endedLease {
	l := &endedLease{done: make(chan struct{})}
	close(l.done)
	return l
}

func (l endedLease) Token() uint64                 { return 1 }
func (l endedLease) Done() <-chan struct{}         { return l.done }
func (l endedLease) Err() error                    { return ErrConflict }
func (l endedLease) Expires() time.Time            { return time.Time{} }
func (l endedLease) LossCause() servererr.Cause    { return "" }
func (l endedLease) SetCondition(Condition)        {}
func (l endedLease) Release(context.Context) error { return nil }

// The child returned before it was told to stop, so it is done, though the
// lease is lost.
func TestChildThatIsDoneAtTheMomentOfTheLossHasRun(t *testing.T) {
	child := ServiceFunc(func(context.Context) error { return nil })
	s := Wrap(nil, ChildSpec{ID: "x", Service: child, Restart: Transient}, WithLogger(slog.New(slog.DiscardHandler)))
	l := newLife(t.Context(), s, &topScope)
	l.held = &held{lease: newEndedLease()}
	l.startChild()
	<-l.child.returned
	l.running()
	if l.finished == nil {
		t.Error("the child has run to its end, and is not taken for done")
	}
}
