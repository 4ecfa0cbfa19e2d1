package sqlstore_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"net"
	"net/http/httptrace"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/connect/redial"
	"highlander/internal/stores/sqlstore"
	"highlander/internal/test/suite"
)

// movingName leads to a silent address until movesAt, in virtual time.
type movingName struct {
	driver.Connector
	movesAt  time.Time
	detaches bool // a dial outlasts its context, as in a pgxpool.Pool
	blocks   bool // a dial gets no context, as with lib/pq under sql.Open

	silentDials atomic.Int32
	dialing     sync.WaitGroup
}

func (n *movingName) Connect(ctx context.Context) (driver.Conn, error) {
	if !time.Now().Before(n.movesAt) {
		socket, _ := net.Pipe()
		return dialedConn{socket: socket}, nil
	}
	switch {
	case n.detaches:
		n.dialing.Go(func() { n.dialSilence(context.WithoutCancel(ctx)) })
		<-ctx.Done()
	case n.blocks:
		n.dialSilence(context.Background())
	default:
		n.dialSilence(ctx)
	}
	return nil, os.ErrDeadlineExceeded
}

func (n *movingName) dialSilence(ctx context.Context) {
	n.silentDials.Add(1)
	if trace := httptrace.ContextClientTrace(ctx); trace != nil {
		trace.ConnectStart("tcp", "127.0.0.1:5432")
		defer trace.ConnectDone("tcp", "127.0.0.1:5432", os.ErrDeadlineExceeded)
	}
	retry.Sleep(ctx, 127*time.Second) // the time after which Linux gives up a dial
	time.Sleep(time.Millisecond)      // a cancellation does not take effect at once
}

// startCallers simulates a program. Each of its requests has a deadline, and holds a connection for 100 ms.
func startCallers(t *testing.T, db *sql.DB, callers int) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for range callers {
		running.Go(func() {
			for t.Context().Err() == nil {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				conn, _ := db.Conn(ctx)
				retry.Sleep(ctx, 100*time.Millisecond)
				sqlstore.GiveBack(conn)
				cancel()
			}
		})
	}
}

// Once anybody queues, database/sql dials without a deadline.
func TestDialsOfASilentAddressMakeNobodyQueue(t *testing.T) {
	for places, within := range map[int]time.Duration{1: sqlstore.LoginTimeout, 2: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			const inUse = 3
			name := &movingName{}
			db := sql.OpenDB(name)
			db.SetMaxOpenConns(inUse + places)
			for range inUse {
				conn, err := db.Conn(t.Context())
				suite.Must(t, err)
				defer sqlstore.GiveBack(conn)
			}

			name.movesAt = time.Now().Add(30 * time.Second)
			reconnect(t, db, sqlstore.LoginTimeout)
			if waits, late := db.Stats().WaitCount, time.Since(name.movesAt); waits > 0 || late > within {
				t.Errorf("with %d free places, the node has queued %d times, and connected %v after the move", places, waits, late)
			}
		})
	}
}

func TestRepeatedLoginJoinsTheQueueOfTheProgram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := &movingName{movesAt: time.Now().Add(100 * time.Millisecond), blocks: true}
		db := sql.OpenDB(name)
		db.SetMaxOpenConns(5)
		time.AfterFunc(time.Until(name.movesAt), func() { startCallers(t, db, 10) })

		reconnect(t, db, sqlstore.LoginTimeout)
		if late := time.Since(name.movesAt); late > redial.Limit+2*time.Second {
			t.Errorf("the node has connected %v after the program", late)
		}
	})
}

func TestDialsThatCannotBeCancelledAreSpacedOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := &movingName{movesAt: time.Now().Add(30 * time.Second), detaches: true}
		defer name.dialing.Wait()

		reconnect(t, sql.OpenDB(name), sqlstore.LoginTimeout)
		if dials, late := name.silentDials.Load(), time.Since(name.movesAt); dials > 9 || late > 8*time.Second {
			t.Errorf("the node has left %d dials behind, and connected %v after the move", dials, late)
		}
	})
}
