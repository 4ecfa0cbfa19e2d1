package storetest

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"highlander/store"
)

// Watching is a call of Watch that has told of all records.
type Watching struct {
	All  store.Changes // what it has told first
	Stop func()        // ends it, and returns when it has returned

	t     *testing.T
	store store.Store
	told  chan store.Changes
	ended chan struct{}
	err   *error // set before ended is closed; a pointer, because next copies a running Watching
}

// Watch begins a Watch, as often as it takes while the server comes back. It goes on until the
// end of the test, unless it ends before.
func Watch(t *testing.T, s store.Store) *Watching {
	t.Helper()
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(time.Millisecond) {
		ctx, cancel := context.WithCancel(t.Context())
		w := &Watching{t: t, store: s, told: make(chan store.Changes, 1000), ended: make(chan struct{}), err: new(error)}
		w.Stop = func() {
			cancel()
			awaitReturn(t, "Watch", w.ended)
		}
		t.Cleanup(w.Stop)
		go func() {
			defer close(w.ended)
			w.run(ctx)
		}()
		select {
		case w.All = <-w.told:
			return w
		case <-w.ended:
			t.Log(*w.err)
		case <-time.After(patience):
		}
	}
	t.Fatal("no Watch begins")
	return nil
}

// run calls Watch, and checks how that calls tell.
func (w *Watching) run(ctx context.Context) {
	var begun, telling, returned atomic.Bool
	defer returned.Store(true)
	*w.err = w.store.Watch(ctx, func(c store.Changes) {
		if returned.Load() || !telling.CompareAndSwap(false, true) {
			w.t.Error("Watch called tell twice at once, or after it had returned")
		}
		defer telling.Store(false)
		if !begun.Swap(true) && !c.All {
			w.t.Error("Changes.All is false: it has to be true the first time that a Watch tells something")
		}
		select {
		case w.told <- c:
		case <-ctx.Done():
		}
	})
}

// awaitReturn waits until a call has returned whose context is done.
func awaitReturn(t *testing.T, call string, returned <-chan struct{}) {
	t.Helper()
	select {
	case <-returned:
	case <-time.After(patience):
		t.Fatalf("%s has not returned, though its context is done", call)
	}
}

// First returns what a new Watch tells first, and ends it.
func First(t *testing.T, s store.Store) store.Changes {
	t.Helper()
	w := Watch(t, s)
	w.Stop()
	return w.All
}

// Next returns what the Watch tells next. If it has ended without an error, another one begins.
func (w *Watching) Next() store.Changes {
	w.t.Helper()
	return w.next("anything")
}

func (w *Watching) next(what string) store.Changes {
	w.t.Helper()
	select {
	case c := <-w.told:
		return c
	case <-w.ended:
		switch {
		case len(w.told) > 0:
			return <-w.told
		case *w.err == nil:
			*w = *Watch(w.t, w.store)
			return w.All
		}
		w.t.Fatalf("the Watch has ended: %v", *w.err)
	case <-time.After(patience):
		w.t.Fatalf("the Watch was to tell of %s", what)
	}
	return store.Changes{}
}

// AwaitEnd waits until the Watch has ended.
func (w *Watching) AwaitEnd() {
	w.t.Helper()
	select {
	case <-w.ended:
	case <-time.After(patience):
		w.t.Fatal("the Watch goes on")
	}
}

// Again waits until the Watch has ended, and begins another one.
func (w *Watching) Again() *Watching {
	w.t.Helper()
	w.AwaitEnd()
	return Watch(w.t, w.store)
}
