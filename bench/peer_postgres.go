package main

import (
	"context"
	"fmt"
	"hash/fnv"
	"time"

	"github.com/jackc/pgx/v5"

	"highlander"
)

const pollingInterval = 300 * time.Millisecond // HighlanderPG's default

// pollLock does what HighlanderPG does: a connection of its own tries to take a
// session-level advisory lock every 300 ms, the one who has it runs the child, and
// disconnects when the child has ended.
func pollLock(ctx context.Context, url, id string, child highlander.ServiceFunc) error {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	hash := fnv.New32a()
	hash.Write([]byte(id))
	again := time.NewTicker(pollingInterval)
	defer again.Stop()
	for {
		var got bool
		if err := conn.QueryRow(ctx, "select pg_try_advisory_lock(1, $1)", int32(hash.Sum32())).Scan(&got); err != nil {
			return fmt.Errorf("try to take the lock: %w", err)
		}
		if got {
			return child(ctx)
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// waitForLock waits in pg_advisory_lock on a connection of its own, runs the child, and unlocks.
func waitForLock(ctx context.Context, url, id string, child highlander.ServiceFunc) error {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()
	if _, err := conn.Exec(ctx, "select pg_advisory_lock(2, hashtext($1))", id); err != nil {
		return fmt.Errorf("take the lock: %w", err)
	}
	_ = child(ctx)
	_, err = conn.Exec(context.WithoutCancel(ctx), "select pg_advisory_unlock_all()")
	return err
}
