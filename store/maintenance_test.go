package store_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"highlander"
	"highlander/store"
)

// movingStore is a client of a server that can be switched over without a loss. Calls that have
// begun before then hang for ever, as on a connection to an address that has fallen silent.
type movingStore struct {
	store.Store
	term *atomic.Int32 // grows when the server goes away and when it is back, so it is odd in between
	seen atomic.Int32  // the term of the last watch
}

var errDialTimeout = &net.OpError{Op: "dial", Err: syscall.ETIMEDOUT}

func (s *movingStore) Swap(ctx context.Context, records ...store.Record) error {
	if s.term.Load() != s.seen.Load() {
		<-ctx.Done()
		return ctx.Err()
	}
	return s.Store.Swap(ctx, records...)
}

func (s *movingStore) Watch(ctx context.Context, tell func(store.Changes)) error {
	term := s.term.Load()
	if term%2 == 1 {
		return errDialTimeout
	}
	return s.Store.Watch(ctx, func(changes store.Changes) {
		if s.term.Load() == term {
			changes.Forgot = s.seen.Swap(term) != term
			tell(changes)
		}
	})
}

// worker counts the starts and stops of a child on all nodes.
type worker struct{ starts, running atomic.Int32 }

func (w *worker) Serve(ctx context.Context) error {
	w.starts.Add(1)
	w.running.Add(1)
	defer w.running.Add(-1)
	<-ctx.Done()
	return nil
}

// serve runs a singleton on a new node until the end of the test.
func (b *bubble) serve(s store.Store, o store.Options, service highlander.Service) *highlander.Singleton {
	o.Clock, o.Logger = b.clock, b.logger
	node, err := store.New(s, o)
	if err != nil {
		b.Fatal(err)
	}
	singleton := highlander.Wrap(node, highlander.ChildSpec{ID: "id", Service: service}, highlander.WithLogger(b.logger))
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = singleton.Serve(b.Context())
		_ = node.Close()
	}()
	b.Cleanup(func() { <-served })
	time.Sleep(time.Second)
	return singleton
}

func TestWorkIsBackWithinTwoSecondsOfTheServerAtAnyTTL(t *testing.T) {
	for _, ttl := range []time.Duration{12 * time.Second, 150 * time.Second, 10 * time.Minute} {
		for _, away := range []time.Duration{ttl - 3*time.Second, ttl + time.Second, ttl * 3 / 2} {
			inBubble(t, func(b *bubble) {
				var term atomic.Int32
				var w worker
				for range 3 {
					b.serve(&movingStore{Store: b.server.Open(), term: &term}, store.Options{TTL: ttl}, &w)
				}
				term.Add(1)
				time.Sleep(away)
				term.Add(1)
				time.Sleep(2 * time.Second)
				if starts, running := w.starts.Load(), w.running.Load(); starts != 2 || running != 1 {
					b.Errorf("2 s after an outage of %v, with a TTL of %v: %d starts, %d running", away, ttl, starts, running)
				}
			})
		}
	}
}

func TestLongTTLSurvivesASilentFailOver(t *testing.T) {
	inBubble(t, func(b *bubble) {
		var term atomic.Int32
		var w worker
		b.serve(&movingStore{Store: b.server.Open(), term: &term}, store.Options{TTL: 150 * time.Second}, &w)
		term.Add(1)
		time.Sleep(129 * time.Second)
		term.Add(1)
		time.Sleep(time.Minute)
		if starts := w.starts.Load(); starts != 1 {
			b.Errorf("%d starts", starts)
		}
	})
}

func TestChildThatEndsDuringARideStartsOnlyAfterIt(t *testing.T) {
	inBubble(t, func(b *bubble) {
		var starts atomic.Int32
		b.serve(b.server.Open(), store.Options{RideOut: 5 * time.Minute}, highlander.ServiceFunc(func(ctx context.Context) error {
			starts.Add(1)
			select {
			case <-time.After(time.Minute):
			case <-ctx.Done():
				if b.Context().Err() == nil {
					b.Errorf("the child is stopped: %v", context.Cause(ctx))
				}
			}
			return errors.New("broken")
		}))

		allow := b.server.Refuse(errDialTimeout)
		time.Sleep(2 * time.Minute)
		during := starts.Load()
		allow()
		time.Sleep(2 * time.Second)
		if after := starts.Load(); during != 1 || after != 2 {
			b.Errorf("%d starts during the outage, and %d after it", during, after)
		}
	})
}

func TestRideIsLoggedOnceWithItsEnd(t *testing.T) {
	inBubble(t, func(b *bubble) {
		c, err := store.New(b.server.Open(), store.Options{Clock: b.clock, Logger: b.logger}.With(store.WithRideOut(time.Minute)))
		if err != nil {
			b.Fatal(err)
		}
		lease := b.acquire(c, "id")
		until := time.Now().Add(time.Minute).Format("until=2006-01-02T15:04:") + "0" // within ten seconds
		resume := b.server.Hang()
		<-lease.Done()
		resume()
		_ = c.Close()

		log := b.log.String()
		if !errors.Is(lease.Err(), highlander.ErrLeaseLost) || strings.Count(log, "riding out") != 1 || !strings.Contains(log, until) {
			b.Errorf("the lease ends with %v, and the log has:\n%s", lease.Err(), log)
		}
	})
}

func TestReportTellsARefusingServerFromDeadNodes(t *testing.T) {
	refuse := func(err error) func(context.Context) error { return func(context.Context) error { return err } }
	for name, c := range map[string]struct {
		write  func(context.Context) error // of the operator
		cause  string
		reason highlander.Reason
	}{
		"full disk":                      {refuse(errors.New("no space left, password=s3cret")), "the server refuses writes: no space left", highlander.ReasonDisconnected},
		"hung writes":                    {func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, "the server is slow: a write timed out after 6s", highlander.ReasonDisconnected},
		"late lock":                      {after(2*time.Second, errLocked), "the server is locked: lock wait timeout", highlander.ReasonDisconnected},
		"dead nodes of a distant server": {after(4*time.Second, nil), "", highlander.ReasonDied},
		"dead nodes":                     {nil, "", highlander.ReasonDied},
		"only a guest":                   {refuse(fmt.Errorf("table: %w", fs.ErrPermission)), "or the server refuses", highlander.ReasonDied},
	} {
		inBubble(t, func(b *bubble) {
			holder := &meteredStore{Store: b.server.Open()}
			b.acquire(b.nodeWith("web-1", holder), "id")
			holder.setFault(refuse(errors.New("no space left")))
			defer holder.setFault(nil)
			time.Sleep(time.Minute)

			report, err := b.nodeWith("operator", &meteredStore{Store: b.server.Open(), fault: c.write}).Inspect(b.Context())
			if err != nil {
				b.Fatal(err)
			}
			cause := report.Pause.Cause
			if !strings.Contains(cause, c.cause) || (cause == "") != (c.cause == "") || strings.Contains(cause, "s3cret") || report.IDs[0].History[0].Reason != c.reason {
				b.Errorf("%s: %+v", name, report)
			}
		})
	}
}

func TestSingletonRefusesToMoveDuringARide(t *testing.T) {
	inBubble(t, func(b *bubble) {
		var w worker
		singleton := b.serve(b.server.Open(), store.Options{RideOut: 5 * time.Minute}, &w)
		defer b.server.Refuse(errDialTimeout)()
		time.Sleep(time.Minute)
		if err := singleton.Move(b.Context()); err == nil || w.running.Load() != 1 {
			b.Errorf("Move returns %v, and %d children run", err, w.running.Load())
		}
	})
}

func TestRunThatEndsDuringARideRecordsItsResult(t *testing.T) {
	for name, c := range map[string]struct {
		runs, away, patience, returnsAfter time.Duration
		state                              highlander.IDState
	}{
		"early in the outage":   {time.Second, time.Minute, time.Hour, time.Minute, highlander.IDFinished},
		"late in the outage":    {30 * time.Second, time.Minute, time.Hour, time.Minute, highlander.IDFinished},
		"the ride is over":      {time.Second, time.Hour, time.Hour, 2 * time.Minute, highlander.IDVacant},
		"the context has ended": {time.Second, time.Hour, time.Minute, time.Minute, highlander.IDVacant},
	} {
		inBubble(t, func(b *bubble) {
			node, err := store.New(b.server.Open(), store.Options{Clock: b.clock, Logger: b.logger, RideOut: 2 * time.Minute})
			if err != nil {
				b.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(b.Context(), c.patience)
			defer cancel()
			start := time.Now()
			err = highlander.Run(ctx, node, "backup", func(context.Context) error {
				time.AfterFunc(c.away, b.server.Refuse(errDialTimeout))
				time.Sleep(c.runs)
				return nil
			}, highlander.WithLogger(b.logger))
			took := time.Since(start)
			_ = node.Close()
			time.Sleep(c.away)

			report, inspectErr := b.nodeWith("operator", b.server.Open()).Inspect(b.Context())
			if err = errors.Join(err, inspectErr); err != nil {
				b.Fatal(err)
			}
			if (took-c.returnsAfter).Abs() > 2*time.Second || report.IDs[0].State != c.state {
				b.Errorf("%s: Run returns after %v, and the report is %+v", name, took, report)
			}
		})
	}
}
