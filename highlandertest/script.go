package highlandertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander"
)

// script is one check at work. Its methods are called from the goroutine of the test,
// and end the check when a step fails.
type script struct {
	t       *testing.T
	ctx     context.Context // of all calls; it ends when the check has taken too long
	fixture Fixture
	nodes   []highlander.Cluster      // a, b, c
	running []highlander.Cluster      // those that were neither closed nor crashed
	names   map[string]bool           // of all nodes so far
	opts    highlander.AcquireOptions // of all Acquires from now on
	waits   sync.WaitGroup            // for Acquires, and in the end for Closes

	mu     sync.Mutex
	newest map[string]*checkedLease // by id: the last one that was given out
}

// newScript starts a script without nodes. In the end it waits for all Acquires and closes the
// nodes.
func newScript(t *testing.T, f Fixture) *script {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	s := &script{t: t, ctx: ctx, fixture: f, names: map[string]bool{}, newest: map[string]*checkedLease{}}
	t.Cleanup(func() {
		cancel()
		s.waits.Wait()
		for _, node := range s.running {
			s.waits.Go(func() { s.close(node) })
		}
		s.waits.Wait()
	})
	return s
}

// open opens a node.
func (s *script) open(name string) highlander.Cluster {
	s.t.Helper()
	node := s.fixture.Node(s.t, name)
	if node.Node() == "" || s.names[node.Node()] {
		s.t.Fatalf("node name %q is empty or taken", node.Node())
	}
	s.names[node.Node()] = true
	s.running = append(s.running, node)
	return node
}

// gone notes that a node is about to end: others may get its leases from now on.
func (s *script) gone(node highlander.Cluster) {
	s.running = slices.DeleteFunc(s.running, func(n highlander.Cluster) bool { return n == node })
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.newest {
		if l.node == node {
			l.over = time.Now()
		}
	}
}

// close closes a node. It may be called from any goroutine.
func (s *script) close(node highlander.Cluster) {
	if err := node.Close(); err != nil {
		s.t.Errorf("%s.Close: %v", node.Node(), err)
	}
}

// checkedLease is a lease that a node was given.
type checkedLease struct {
	highlander.Lease
	id, meta string
	node     highlander.Cluster
	over     time.Time // when the script has ended it, or its node; zero before
}

func (l *checkedLease) String() string {
	return fmt.Sprintf("lease of %q at %s with token %d", l.id, l.node.Node(), l.Token())
}

// acquireNow calls Acquire, and checks that nobody else has the lease. It may be called from
// any goroutine.
func (s *script) acquireNow(ctx context.Context, node highlander.Cluster, id string, opts highlander.AcquireOptions) (*checkedLease, error) {
	given, err := node.Acquire(ctx, id, opts)
	if err != nil {
		return nil, fmt.Errorf("%s.Acquire(%.99q): %w", node.Node(), id, err)
	}
	l := &checkedLease{Lease: given, id: id, meta: opts.Meta, node: node}
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if last := s.newest[id]; last != nil {
		s.mayFollow(last, l, now)
	}
	s.newest[id] = l
	return l, nil
}

// mayFollow checks that a lease was not given out before the last one was over. The child of a
// lease that is lost may need all the time until it has run out.
func (s *script) mayFollow(last, next *checkedLease, now time.Time) {
	over := last.over
	if over.IsZero() {
		over = last.Expires()
	}
	switch err := last.Err(); {
	case last.over.IsZero() && err == nil:
		s.t.Errorf("two holders: the %v was given out while there is a %v", next, last)
	case now.Before(over):
		s.t.Errorf("two holders: the %v was given out %v before the end of the %v (Err: %v)", next, over.Sub(now), last, err)
	case next.Token() <= last.Token():
		s.t.Errorf("token does not grow: the %v follows token %d", next, last.Token())
	}
}

// release releases a lease. It may be called from any goroutine.
func (s *script) release(l *checkedLease) {
	s.t.Helper()
	s.mu.Lock()
	if l.over.IsZero() {
		l.over = time.Now()
	}
	s.mu.Unlock()
	if err := l.Release(s.ctx); err != nil {
		s.t.Errorf("Release of the %v: %v", l, err)
	}
}

// waiter is a call of Acquire in a goroutine of its own.
type waiter struct {
	s      *script
	cancel context.CancelCauseFunc
	done   chan struct{} // closed when Acquire has returned; then the fields below are valid
	got    *checkedLease
	err    error
}

// start makes a node acquire an id.
func (s *script) start(node highlander.Cluster, id string) *waiter {
	ctx, cancel := context.WithCancelCause(s.ctx)
	w, opts := &waiter{s: s, cancel: cancel, done: make(chan struct{})}, s.opts
	s.waits.Go(func() {
		defer close(w.done)
		w.got, w.err = s.acquireNow(ctx, node, id, opts)
	})
	return w
}

// acquire acquires a lease that is free, or about to be.
func (s *script) acquire(node highlander.Cluster, id string) *checkedLease {
	s.t.Helper()
	return s.start(node, id).lease()
}

// lease waits until the waiter has the lease.
func (w *waiter) lease() *checkedLease {
	w.s.t.Helper()
	<-w.done
	w.s.must(w.err)
	return w.got
}

// failsWith waits until the waiter has failed.
func (w *waiter) failsWith(want error) {
	w.s.t.Helper()
	<-w.done
	if !errors.Is(w.err, want) {
		w.s.t.Fatalf("Acquire returned %v, %v, want the error %q", w.got, w.err, want)
	}
}

// staysHeld checks that a lease outlasts some traffic, and that the others go on waiting.
func (s *script) staysHeld(l *checkedLease, waiters ...*waiter) {
	s.t.Helper()
	s.traffic()
	s.isHeld(l)
	for _, w := range waiters {
		select {
		case <-w.done:
			s.t.Fatalf("a waiter has %v, %v, while there is the %v", w.got, w.err, l)
		default:
		}
	}
}

// traffic hands another id from node to node, so that messages that were sent
// before have time to arrive. In virtual time, the sleep lasts until all other
// goroutines wait.
func (s *script) traffic() {
	s.t.Helper()
	time.Sleep(time.Millisecond)
	for _, node := range s.running {
		s.release(s.acquire(node, "traffic"))
	}
}

// eachHasItsTurn checks that all waiters get the lease, in any order.
func (s *script) eachHasItsTurn(waiters ...*waiter) {
	s.t.Helper()
	var turns sync.WaitGroup
	for _, w := range waiters {
		turns.Go(func() {
			if <-w.done; w.err == nil {
				s.release(w.got)
			}
		})
	}
	turns.Wait()
	for _, w := range waiters {
		s.must(w.err)
	}
}

// isHeld checks that a lease is held now, and ends within the TTL, or not at all if leases last.
func (s *script) isHeld(l *checkedLease) {
	s.t.Helper()
	ends := l.Expires()
	left := time.Until(ends)
	select {
	case <-l.Done():
		s.t.Fatalf("%v: Done is closed (Err: %v), want it held", l, l.Err())
	default:
	}
	if err := l.Err(); err != nil {
		s.t.Fatalf("%v: Err is %v, want nil while it is held", l, err)
	}
	if ttl := s.fixture.TTL; ends.IsZero() != (ttl == 0) || ttl > 0 && (left <= 0 || left > ttl) {
		s.t.Fatalf("%v: Expires is %v from now while it is held, but leases last %v (0: for good)", l, left, ttl)
	}
}

// isClosed checks that a lease is done with ErrClosed.
func (s *script) isClosed(l *checkedLease) {
	s.t.Helper()
	select {
	case <-l.Done():
	case <-s.ctx.Done():
		s.t.Fatalf("%v: Done is open after its end", l)
	}
	if err := l.Err(); !errors.Is(err, highlander.ErrClosed) {
		s.t.Fatalf("%v: Err is %v, want ErrClosed", l, err)
	}
}

// awaitNext waits until all nodes see that a node is next for an id.
func (s *script) awaitNext(id string, next highlander.Cluster) {
	s.t.Helper()
	s.allSee(fmt.Sprintf("%s is next for %q", next.Node(), id), func(viewer highlander.Cluster) error {
		h, err := viewer.Lookup(s.ctx, id)
		if err == nil && h.Next != next.Node() {
			err = fmt.Errorf("it sees %+v", h)
		}
		return err
	})
}

// see waits until all nodes see these leases, in Holders and with Lookup.
func (s *script) see(leases ...*checkedLease) {
	s.t.Helper()
	s.allSee(fmt.Sprintf("who has %d ids", len(leases)), func(viewer highlander.Cluster) error {
		holders, err := viewer.Holders(s.ctx)
		if err != nil {
			return err
		}
		byID := func(a, b highlander.Holder) int { return strings.Compare(a.ID, b.ID) }
		if !slices.IsSortedFunc(holders, byID) {
			s.t.Fatalf("%s.Holders is not sorted by ID: %+v", viewer.Node(), holders)
		}
		for _, l := range leases {
			found, err := viewer.Lookup(s.ctx, l.id)
			if err != nil {
				return err
			}
			var listed highlander.Holder
			if i, ok := slices.BinarySearchFunc(holders, found, byID); ok {
				listed = holders[i]
			}
			for _, h := range []highlander.Holder{found, listed} {
				want := highlander.Holder{ID: l.id, Node: l.node.Node(), Meta: l.meta, Token: l.Token(), Since: h.Since, Next: h.Next}
				if h != want || h.Since.IsZero() {
					return fmt.Errorf("it sees %+v, want the %v, Meta %q and Since", h, l, l.meta)
				}
			}
		}
		return nil
	})
}

// seeNobody waits until all nodes see that nobody has an id.
func (s *script) seeNobody(id string) {
	s.t.Helper()
	s.allSee(fmt.Sprintf("nobody holds %q", id), func(viewer highlander.Cluster) error {
		if h, err := viewer.Lookup(s.ctx, id); !errors.Is(err, highlander.ErrNotHeld) {
			return fmt.Errorf("it sees %+v (error: %v), want ErrNotHeld", h, err)
		}
		return nil
	})
}

// allSee asks each running node again and again until it sees something.
func (s *script) allSee(what string, look func(viewer highlander.Cluster) error) {
	s.t.Helper()
	for _, viewer := range s.running {
		s.eventually(fmt.Sprintf("%s sees: %s", viewer.Node(), what), func() error { return look(viewer) })
	}
}

// eventually calls f again and again until it returns nil.
func (s *script) eventually(what string, f func() error) {
	s.t.Helper()
	var obstacle error
	for {
		err := f()
		if err == nil {
			return
		}
		if obstacle == nil || s.ctx.Err() == nil { // a call that the time-out has ended says less
			obstacle = err
		}

		select {
		case <-s.ctx.Done():
			s.t.Fatalf("waited in vain: %s: %v", what, obstacle)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// must ends the check if a step failed.
func (s *script) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
