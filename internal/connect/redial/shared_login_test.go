package redial

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"highlander/internal/base/retry"
)

// slowServer returns connections whose logins take 5 s. They are numbered from 1.
func slowServer() (conns *SharedLogin[int], discarded chan int) {
	logins, discarded := 0, make(chan int, 10)
	return NewSharedLogin(func(ctx context.Context) (int, error) {
		logins++
		retry.Sleep(ctx, 5*time.Second)
		return logins, ctx.Err()
	}, func(conn int) { discarded <- conn }), discarded
}

func connectWithin(conns *SharedLogin[int], limit time.Duration) (int, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return conns.Take(ctx)
}

func TestLoginThatIsUnderWayIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conns, _ := slowServer()
		defer conns.Close()
		if _, err := connectWithin(conns, 3*time.Second); err == nil {
			t.Fatal("the first call has not timed out")
		}
		if conn, err := connectWithin(conns, 3*time.Second); conn != 1 || err != nil {
			t.Errorf("got connection %d (%v), want the first", conn, err)
		}
	})
}

func TestUnclaimedConnectionIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conns, discarded := slowServer()
		defer conns.Close()
		_, _ = connectWithin(conns, time.Second) // it times out
		<-discarded
	})
}
