package sqlstore_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander/internal/connect/redial"
	"highlander/internal/stores/sqlstore"
	"highlander/internal/test/suite"
)

// acceptingPeer accepts each dial at once, in virtual time. The login ends when and how answer says.
type acceptingPeer struct {
	driver.Connector
	answer    func() (time.Duration, error)
	abandoned atomic.Int64
}

func (p *acceptingPeer) Connect(ctx context.Context) (driver.Conn, error) {
	httptrace.ContextClientTrace(ctx).ConnectStart("tcp", "127.0.0.1:3306")
	httptrace.ContextClientTrace(ctx).ConnectDone("tcp", "127.0.0.1:3306", nil)
	after, err := p.answer()
	select {
	case <-time.After(after):
		socket, _ := net.Pipe()
		return dialedConn{socket: socket}, err
	case <-ctx.Done():
		p.abandoned.Add(1)
		return nil, ctx.Err()
	}
}

// reconnect calls Connect until it succeeds, and doubles the timeout as package mysql does. It returns
// how many calls have failed.
func reconnect(t *testing.T, db *sql.DB, firstTimeout time.Duration) (failed int64) {
	var running sync.WaitGroup
	t.Cleanup(func() {
		running.Wait()
		suite.Must(t, db.Close())
	})
	connector := sqlstore.NewConnector(t.Context(), db, &running)
	for timeout := firstTimeout; ; failed++ {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		conn, err := connector.Connect(ctx, redial.LoginOptions{})
		cancel()
		if err == nil {
			suite.Must(t, conn.Close())
			return failed
		}
		if errors.Is(err, context.DeadlineExceeded) {
			timeout = min(2*timeout, time.Minute-time.Millisecond)
		} else {
			timeout = firstTimeout
		}
	}
}

// The proxy dials for 30 s, as Cloud SQL's does, and its kernel repeats the SYN at doubling intervals.
func TestConnectReachesAServerThatReturnsBehindAProxy(t *testing.T) {
	for outage := time.Second; outage < 2*time.Minute; outage += 4700 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			back := time.Now().Add(outage)
			db := sql.OpenDB(&acceptingPeer{answer: func() (time.Duration, error) {
				for syn := time.Duration(0); syn < 30*time.Second; syn = 2*syn + time.Second {
					if syn >= time.Until(back) {
						return syn, nil
					}
				}
				return 30 * time.Second, io.EOF
			}})
			reconnect(t, db, sqlstore.LoginTimeout)
			if late := time.Since(back); late > 2*time.Second {
				t.Errorf("connected %v after an outage of %v", late, outage)
			}
			time.Sleep(11 * time.Second)
			if n := db.Stats().InUse; n != 0 {
				t.Errorf("%d logins are left after an outage of %v", n, outage)
			}
		})
	}
}

func TestAHungServerGetsFewLoginsAndOnlyTimeoutsAbandonThem(t *testing.T) {
	for poolSize, want := range map[int]int{0: 7, 100: 7, 10: 5, 3: 1} {
		synctest.Test(t, func(t *testing.T) {
			const outage = 10*time.Minute + 30*time.Second
			back := time.Now().Add(outage)
			peer := &acceptingPeer{answer: func() (time.Duration, error) { return time.Until(back), nil }}
			db := sql.OpenDB(peer)
			db.SetMaxOpenConns(poolSize)
			time.AfterFunc(outage-time.Second, func() {
				if got := db.Stats().InUse; got != want {
					t.Errorf("a pool of %d has %d logins, want %d", poolSize, got, want)
				}
			})
			timeouts := reconnect(t, db, time.Minute-time.Millisecond)
			time.Sleep(time.Minute)
			if got := peer.abandoned.Load(); got > timeouts {
				t.Errorf("a pool of %d has abandoned %d logins in %d timeouts", poolSize, got, timeouts)
			}
		})
	}
}
