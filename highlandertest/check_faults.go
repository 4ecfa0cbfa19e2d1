package highlandertest

import (
	"errors"
	"sync"
	"time"

	"highlander"
)

// faultChecks returns a check for each fault. Nobody may get a lease before the last one was released
// or has run out, and all nodes must get it when the fault is over. The checks compare times, as
// all nodes run on one machine.
func faultChecks(faults []Fault) (checks []check) {
	for i := range faults {
		checks = append(checks, check{faults[i].Name, func(s *script) { s.outage(s.fixture.Faults[i]) }})
	}
	return checks
}

// outage has a fault meet the holder of an id for which others wait. A new node, which
// knows nothing of what happened before, starts at the same moment.
func (s *script) outage(fault Fault) {
	a, b, c, ttl := s.nodes[0], s.nodes[1], s.nodes[2], s.fixture.TTL
	wait := ttl * 3 / 2 // until the holder must have lost its lease, if the fault costs it
	s.opts.StopWithin = ttl * 2 / 5
	if fault.CostsNoLease {
		wait = ttl / 2               // until it must have been renewed
		s.opts.StopWithin = ttl / 10 // the holder does not give up early
	}
	l := s.acquire(a, "id")
	lost := s.whenDone(l) // on a busy machine, any of the next steps may take longer than the lease
	waiters := []*waiter{s.start(b, "id"), s.start(c, "id")}
	s.traffic()
	before := l.Expires()
	resume := sync.OnceFunc(fault.Do(s.t, a, "id"))
	defer resume()
	waiters = append(waiters, s.start(s.open("d"), "id"))
	if fault.CostsNoLease {
		awaitRenewal(l, ttl, wait)
		wait = 0
	}
	select {
	case lostAt := <-lost:
		ends, err := l.Expires(), l.Err()
		if left := ends.Sub(lostAt); !errors.Is(err, highlander.ErrConflict) && (!errors.Is(err, highlander.ErrLeaseLost) || left <= 0) {
			s.t.Errorf("%v: it was lost %v before it runs out, with the error %v; want ErrLeaseLost in time", l, left, err)
		}
		time.Sleep(ttl) // others get the id, if they reach the server
		if moved := l.Expires().Sub(ends).Abs(); moved > s.opts.StopWithin/2 {
			s.t.Errorf("%v: Expires has moved by %v since Done was closed", l, moved)
		}
	case <-time.After(wait):
	}
	if fault.CostsNoLease {
		s.isHeld(l)
		if !l.Expires().After(before) {
			s.t.Errorf("%v: it was not renewed", l)
		}
	}
	resume()
	s.release(l)
	s.eachHasItsTurn(append(waiters, s.start(a, "id"))...)
}

// awaitRenewal waits, for at most limit, until a lease has ended or a renewal that was sent after
// now has extended it.
func awaitRenewal(l highlander.Lease, ttl, limit time.Duration) {
	began := time.Now()
	for l.Err() == nil && !l.Expires().After(began.Add(ttl)) && time.Since(began) < limit {
		time.Sleep(20 * time.Millisecond)
	}
}

// whenDone returns a channel that gets the time at which a lease ends.
func (s *script) whenDone(l highlander.Lease) <-chan time.Time {
	done := make(chan time.Time, 1)
	var watching sync.WaitGroup
	s.t.Cleanup(watching.Wait)
	watching.Go(func() {
		select {
		case <-l.Done():
			done <- time.Now()
		case <-s.t.Context().Done():
		}
	})
	return done
}
