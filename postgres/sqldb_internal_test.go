package postgres

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"testing"
	"time"

	"highlander/internal/connect/redial"
	"highlander/internal/test/suite"
)

// idleConnector makes connections that can only be closed.
type idleConnector struct{ driver.Connector }

func (idleConnector) Connect(context.Context) (driver.Conn, error) { return idleConn{}, nil }

type idleConn struct{ driver.Conn }

func (idleConn) Close() error { return nil }

func TestConnectionIsNotClosedUnderACallThatWasGivenUp(t *testing.T) {
	t.Parallel()
	db := sql.OpenDB(idleConnector{})
	defer func() { suite.Must(t, db.Close()) }()
	pool := newSQLPool(db, time.Minute)
	c, err := pool.open(t.Context(), redial.LoginOptions{})
	suite.Must(t, err)

	ctx, giveUp := context.WithCancel(t.Context())
	_ = c.call(ctx, 0, func(context.Context) error { // it returns the error of ctx
		giveUp()
		time.Sleep(50 * time.Millisecond) // close must not use this time
		if err := c.conn.Raw(func(any) error { return nil }); err != nil {
			t.Error(err)
		}
		return nil
	})
	c.close()
	pool.running.Wait()
}
