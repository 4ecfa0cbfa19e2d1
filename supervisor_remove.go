package highlander

import (
	"context"
	"reflect"

	"highlander/internal/hooks"
)

// awaitOwnRemoval waits for the removal of m, which is the child that this scope belongs to, or a child above it.
//
// A child cannot wait for its own removal, so a call from the child's goroutine returns at once. But a
// goroutine that the child has started must wait, so that it can add the child again. Both callers may pass the
// same context, so only the call stack distinguishes them. The child may in turn be waiting for that goroutine.
// To avoid a deadlock, the wait ends after the child's shutdown time, or when the child loses its lease.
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

// endsWithRun reports whether ctx is canceled together with the context of a job's run, as the context of an
// errgroup in that run is. Unlike a worker's context, such a context does not end when the job is told to stop,
// but only after the job's Drain.
func endsWithRun(ctx context.Context) bool {
	run, isRun := ctx.Value(hooks.RunKey{}).(context.Context)
	if !isRun {
		return false
	}
	for ; ctx != nil && ctx != run; ctx = parentOf(ctx) {
		if ctx.Done() == nil {
			return false
		}
	}
	return true
}

// parentOf returns the context that ctx embeds, or nil. It uses reflection, because package context offers no
// way to distinguish WithTimeout(ctx) from WithTimeout(WithoutCancel(ctx)) before ctx has ended.
func parentOf(ctx context.Context) context.Context {
	value := reflect.Indirect(reflect.ValueOf(ctx))
	if value.Kind() != reflect.Struct {
		return nil
	}
	field, ok := value.Type().FieldByName("Context")
	if !ok || !field.Anonymous {
		return nil
	}
	embedded, err := value.FieldByIndexErr(field.Index)
	if err != nil {
		return nil
	}
	parent, _ := reflect.TypeAssert[context.Context](embedded)
	return parent
}
