package store_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/connect/servererr"
	"highlander/internal/hooks"
	"highlander/store"
)

var errLocked = servererr.Mark(errors.New("lock wait timeout"), servererr.Locked)

// after returns a write that ends with err after d. Like some clients, it reports a time-out as a cancellation.
func after(d time.Duration, err error) func(context.Context) error {
	return func(ctx context.Context) error {
		if !retry.Sleep(ctx, d) {
			return context.Canceled
		}
		return err
	}
}

// thenHang returns a write that fails once, and hangs from then on.
func thenHang(err error) func(context.Context) error {
	var hasFailed atomic.Bool
	return func(ctx context.Context) error {
		if hasFailed.Swap(true) {
			return after(time.Hour, nil)(ctx)
		}
		return err
	}
}

func TestLogAndLeaseGiveTheCause(t *testing.T) {
	for want, write := range map[servererr.Cause]func(context.Context) error{
		servererr.Slow:        after(time.Hour, nil),
		servererr.Locked:      thenHang(errLocked),
		servererr.Full:        thenHang(servererr.Mark(errors.New("too many clients"), servererr.Full)),
		servererr.Unreachable: nil,
	} {
		inBubble(t, func(b *bubble) {
			s := &meteredStore{Store: b.server.Open()}
			node := b.nodeWith("a", s)
			lease := b.acquire(node, "id")

			// The cause of an earlier outage does not count.
			s.setFault(after(0, errLocked))
			time.Sleep(2 * time.Second)
			s.setFault(nil)
			time.Sleep(2 * time.Second)

			if s.setFault(write); write == nil {
				defer b.server.Hang()()
			}
			<-lease.Done()
			_ = node.Close() // it fails in the outage

			_, log, _ := strings.Cut(b.log.String(), "available again")
			if got := lease.LossCause(); got != want || !strings.Contains(log, "server="+string(want)) || strings.Contains(log, "context") {
				b.Errorf("the cause is %q, want %q; the log has:\n%s", got, want, log)
			}
		})
	}
}

// farStore needs a dozen round trips of 500 ms to begin a watch.
type farStore struct{ store.Store }

func (s farStore) Watch(ctx context.Context, tell func(store.Changes)) error {
	if !retry.Sleep(ctx, 6*time.Second) {
		return ctx.Err()
	}
	return s.Store.Watch(ctx, tell)
}

func TestFirstWatchHasTimeForADistantServer(t *testing.T) {
	inBubble(t, func(b *bubble) {
		ctx, cancel := context.WithTimeout(b.Context(), hooks.FirstAnswerTimeout)
		defer cancel()
		if _, err := b.nodeWith("a", farStore{b.server.Open()}).Members(ctx); err != nil {
			b.Error(err)
		}
	})
}

func TestObserverDoesNotReportOldRecordsOfAHungServer(t *testing.T) {
	inBubble(t, func(b *bubble) {
		holder, observer := b.node("holder"), b.node("observer")
		b.acquire(holder, "id")
		if _, err := observer.Inspect(b.Context()); err != nil {
			b.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		defer b.server.Hang()()
		for range 50 {
			time.Sleep(100 * time.Millisecond)
			if report, err := observer.Inspect(b.Context()); err == nil && report.Pause.Cause != "" {
				b.Fatalf("the report says %q", report.Pause.Cause)
			}
		}
	})
}
