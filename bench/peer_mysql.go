package main

import (
	"context"
	"database/sql"
	"fmt"
	"net/url"

	"github.com/go-sql-driver/mysql"

	"highlander"
)

// getLock waits in GET_LOCK on a connection of its own, runs the child, and releases the lock.
func getLock(ctx context.Context, server, id string, child highlander.ServiceFunc) error {
	at, err := url.Parse(server)
	if err != nil {
		return err
	}
	config := mysql.NewConfig()
	config.Net, config.Addr, config.User = "tcp", at.Host, at.User.Username()
	config.Passwd, _ = at.User.Password()
	config.InterpolateParams = true // one round trip for each statement
	connector, err := mysql.NewConnector(config)
	if err != nil {
		return err
	}
	db := sql.OpenDB(connector)
	defer func() { _ = db.Close() }()
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()

	for got := false; !got; { // MariaDB has no endless time-out
		if err := conn.QueryRowContext(ctx, "select get_lock(?, 3600)", id).Scan(&got); err != nil {
			return fmt.Errorf("take the lock: %w", err)
		}
	}
	_ = child(ctx)
	_, err = conn.ExecContext(context.WithoutCancel(ctx), "do release_lock(?)", id)
	return err
}
