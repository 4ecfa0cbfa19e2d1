package postgres

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"highlander/internal/connect/redial"
)

type unusedConn struct{ conn }

func (unusedConn) close() {}

func TestWatchTakesOverTheLoginOfTheSpareConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cs := newConnections(func(context.Context, redial.LoginOptions) (conn, error) {
			time.Sleep(2 * time.Second)
			return unusedConn{}, nil
		}, 12*time.Second)
		defer cs.close()
		_, stop := cs.offerSpare(t.Context())
		defer stop()
		time.Sleep(time.Second)

		start := time.Now()
		if _, err := cs.reconnect(t.Context()); err != nil || time.Since(start) >= 2*time.Second {
			t.Errorf("reconnect returns %v after %v", err, time.Since(start))
		}
	})
}
