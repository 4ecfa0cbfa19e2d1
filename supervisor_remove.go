package highlander

import (
	"context"

	"highlander/internal/hooks"
)

// awaitOwnRemoval waits for the removal of m, which is the child that has this scope, or a child above it.
//
// A child cannot wait for itself, but a goroutine that it has started must wait in order to add the child
// again. Both may pass the same context, so only the stack tells them apart. The child may in turn be waiting
// for that goroutine. So the wait ends with the child's time to stop, and with its lease.
func (s *scope) awaitOwnRemoval(ctx context.Context, m *member) {
	if hooks.IsChildGoroutine() || endsWithRun(ctx) {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, m.shutdown())
	defer cancel()
	defer context.AfterFunc(s.urgent, func() {
		if !s.run.hasReturned() { // urgent also ends after a normal stop, before the lease is released
			cancel()
		}
	})()
	select {
	case <-m.removed:
	case <-ctx.Done():
	}
}

// endsWithRun reports whether ctx seems to end with a job's run, as the context of an errgroup does. Unlike
// the context of a worker, it does not end when the job is told to stop, but only after the job's Drain.
func endsWithRun(ctx context.Context) bool {
	run, isRun := ctx.Value(hooks.RunKey{}).(context.Context)
	if !isRun || ctx.Done() == nil {
		return false
	}
	deadline, _ := ctx.Deadline()
	runDeadline, _ := run.Deadline()
	return deadline.Equal(runDeadline)
}
