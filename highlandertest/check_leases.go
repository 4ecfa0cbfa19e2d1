package highlandertest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"highlander"
)

var leaseChecks = []check{
	{"one node at a time holds an id, and who is next is served next", handOver},
	{"a holder is asked to let another node have its lease", askToMove},
	{"release is idempotent", releaseAgain},
	{"cancel ends a wait with its cause", cancelWaits},
	{"odd ids work and are distinct", oddIDs},
	{"bad ids and options are refused", badInput},
	{"many ids at once", manyIDs},
	{"random load keeps one holder", hammer},
}

func handOver(s *script) {
	a, b, c := s.nodes[0], s.nodes[1], s.nodes[2]
	for i, nodes := range [][3]highlander.Cluster{{a, b, c}, {c, b, a}, {a, b, a}, {a, c, c}} {
		id := fmt.Sprint("id", i)
		s.opts.Meta = `größe '"%s\ 🗡 of the first`
		l := s.acquire(nodes[0], id)
		s.opts.Meta = ""
		next := s.start(nodes[1], id)
		s.awaitNext(id, nodes[1])
		late := s.start(nodes[2], id)
		s.staysHeld(l, next, late)
		s.see(l)

		s.release(l)
		l = next.lease()
		s.staysHeld(l, late)
		s.see(l)
		s.release(l)
		s.release(late.lease())
		s.seeNobody(id)
	}
}

func askToMove(s *script) {
	a, b, c := s.nodes[0], s.nodes[1], s.nodes[2]
	asked := make(chan struct{})
	s.opts.OnMove = sync.OnceFunc(func() { close(asked) })
	l := s.acquire(a, "id")
	if err := a.Move(s.ctx, "id", ""); err == nil {
		s.t.Error("Move returns no error though no other node waits")
	}
	first := s.start(b, "id")
	s.awaitNext("id", b)
	second := s.start(c, "id")
	s.eventually("Move to a node that waits", func() error { return b.Move(s.ctx, "id", c.Node()) })
	select {
	case <-asked:
	case <-s.ctx.Done():
		s.t.Fatal("waited in vain: the holder is asked to release its lease")
	}
	s.staysHeld(l, first, second)
	s.release(l)
	s.release(second.lease())
	s.release(first.lease())
}

// releaseAgain releases a lease several times at once, and again when another node has it.
func releaseAgain(s *script) {
	l := s.acquire(s.nodes[0], "id")
	next := s.start(s.nodes[1], "id")
	s.awaitNext("id", s.nodes[1])
	last := s.start(s.nodes[2], "id")
	var releases sync.WaitGroup
	for range 8 {
		releases.Go(func() { s.release(l) })
	}
	releases.Wait()
	s.isClosed(l)
	held := next.lease()
	s.release(l)
	s.staysHeld(held, last)
}

var errEnough = errors.New("the caller has waited enough")

func cancelWaits(s *script) {
	a, b, c := s.nodes[0], s.nodes[1], s.nodes[2]
	ended, cancel := context.WithCancelCause(s.ctx)
	cancel(errEnough)
	if _, err := s.acquireNow(ended, a, "id", s.opts); !errors.Is(err, errEnough) {
		s.t.Fatalf("with a context that has ended: %v, want its cause: %v", err, errEnough)
	}
	l := s.acquire(a, "id")
	gone := []*waiter{s.start(b, "id"), s.start(a, "id")}
	s.traffic()
	stays := s.start(c, "id")
	s.traffic()
	for _, w := range gone {
		w.cancel(errEnough)
		w.failsWith(errEnough)
	}
	s.staysHeld(l, stays)
	s.release(l)
	s.release(stays.lease())
	s.seeNobody("id")
}

// oddIDList returns ids that careless SQL, paths, URLs, patterns and object
// names get wrong. Neighbours in the list differ only in what code that
// normalizes or truncates would lose.
func oddIDList() []string {
	long := strings.Repeat("x", highlander.MaxIDLen-1)
	return []string{
		"odd", "Odd", "ODD", " odd", "odd ", "odd  odd", "odd odd",
		"odd/odd", "odd//odd", "/odd", "odd/", "odd%2Fodd", "odd%2fodd", "odd+odd", "odd%20odd",
		".", "..", "odd.", "../odd", "odd-odd", "odd_odd", "odd:odd", "odd#1", "odd?x=1&y", "odd;odd", "odd,odd", "odd=odd",
		"'", "''", `"`, "`", `\`, `\\`, `\n`, "%", "%%", "%s", "%d", "$1", "${odd}", "*", "odd*", "[odd]", "{odd}", "<odd>", "|", "~", "&amp;", "--", "-odd",
		"'; DROP TABLE highlander; --", "NULL", "null", "0", "00", "true",
		"größe", "gro\u0308ße", "groesse", "ı", "i", "İ", "有一个", "одна", "🗡", "👨‍👩‍👧", "\u200b", "\ufeffodd", "\u202eodd", "\u00a0",
		long, long + "y", long + "z", strings.Repeat("🗡", 63) + "odd", strings.Repeat("🗡", 63) + "doo",
	}
}

func oddIDs(s *script) {
	s.opts.Meta = strings.Repeat("🗡", highlander.MaxMetaLen/4)
	var waiters []*waiter
	for i, id := range oddIDList() {
		waiters = append(waiters, s.start(s.nodes[i%3], id))
	}
	var leases []*checkedLease
	for _, w := range waiters { // all are held at once, so no two may share a lease
		leases = append(leases, w.lease())
	}
	s.see(leases...)
	s.eachHasItsTurn(waiters...)
}

// badInput checks that a cluster asks ValidateID and AcquireOptions.Validate, and refuses a child that
// takes longer to stop than a lease lasts.
func badInput(s *script) {
	for _, node := range s.nodes {
		for _, id := range []string{"", "bad\x00id", strings.Repeat("x", highlander.MaxIDLen+1)} {
			_, acquire := s.acquireNow(s.ctx, node, id, s.opts)
			_, lookup := node.Lookup(s.ctx, id)
			if !errors.Is(acquire, highlander.ErrInvalidID) || !errors.Is(lookup, highlander.ErrInvalidID) {
				s.t.Errorf("errors of Acquire and Lookup for the bad id %q are %v and %v, want ErrInvalidID", id, acquire, lookup)
			}
		}
		bad := []highlander.AcquireOptions{{Meta: "a\x00b"}, {StopWithin: -time.Second}}
		if s.fixture.TTL > 0 {
			bad = append(bad, highlander.AcquireOptions{StopWithin: s.fixture.TTL})
		}
		for _, opts := range bad {
			if _, err := s.acquireNow(s.ctx, node, "id", opts); err == nil || !strings.Contains(err.Error(), "AcquireOptions.") {
				s.t.Errorf("Acquire with %+v: error is %v, want one that names the field", opts, err)
			}
		}
	}
	s.seeNobody("id")
}

// manyIDs has each id go from one node to the next.
func manyIDs(s *script) {
	const count = 200
	var first, next []*waiter
	for i := range count {
		first = append(first, s.start(s.nodes[i%3], fmt.Sprint("id", i)))
	}
	var leases []*checkedLease
	for i, w := range first {
		leases = append(leases, w.lease())
		next = append(next, s.start(s.nodes[(i+1)%3], fmt.Sprint("id", i)))
	}
	s.see(leases...)
	s.eachHasItsTurn(append(first, next...)...)
}

// hammer acquires and releases a few ids from many goroutines on all nodes, and
// gives up some Acquires at a random moment.
func hammer(s *script) {
	const workers, rounds, ids = 12, 20, 3
	var running sync.WaitGroup
	for worker := range workers {
		running.Go(func() {
			for range rounds {
				s.hammerOnce(s.nodes[worker%3], fmt.Sprint("id", rand.IntN(ids)))
			}
		})
	}
	running.Wait()
	for id := range ids {
		s.release(s.acquire(s.nodes[0], fmt.Sprint("id", id))) // none was lost
	}
}

// hammerOnce is one round of a worker.
func (s *script) hammerOnce(node highlander.Cluster, id string) {
	ctx, hasty := s.ctx, rand.IntN(4) == 0
	if hasty {
		short, cancel := context.WithTimeoutCause(ctx, rand.N(2*time.Millisecond), errEnough)
		defer cancel()
		ctx = short
	}
	l, err := s.acquireNow(ctx, node, id, s.opts)
	switch {
	case hasty && errors.Is(err, errEnough):
		return
	case err != nil:
		s.t.Error(err)
		return
	}
	time.Sleep(rand.N(500 * time.Microsecond)) // others may get the same lease by mistake
	if err := l.Err(); err != nil {
		s.t.Errorf("the %v was lost: %v", l, err)
	}
	s.release(l)
}
