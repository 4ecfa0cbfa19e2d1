package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"highlander"
	"highlander/internal/base/retry"
)

func init() { logging.Disable() } // go-redis logs every failed dial during an outage

// extendInterval is a quarter of redsync's default expiry.
const extendInterval = 2 * time.Second

// redsyncLock uses a redsync mutex with its default expiry and retry delay. It retries for ever,
// and extends the lock while the child runs, which redsync leaves to its caller.
func redsyncLock(ctx context.Context, url, id string, child highlander.ServiceFunc) error {
	options, err := redis.ParseURL(url)
	if err != nil {
		return err
	}
	client := redis.NewClient(options)
	defer func() { _ = client.Close() }()
	mutex := redsync.New(goredis.NewPool(client)).NewMutex(id, redsync.WithTries(math.MaxInt))
	if err := mutex.LockContext(ctx); err != nil {
		return fmt.Errorf("take the lock: %w", err)
	}

	held, lose := context.WithCancel(ctx)
	extended := make(chan error)
	go func() {
		var err error
		for err == nil && retry.Sleep(held, extendInterval) {
			_, err = mutex.Extend()
		}
		lose()
		extended <- err
	}()
	_ = child(held)
	lose()
	lost := <-extended
	_, err = mutex.Unlock()
	return errors.Join(lost, err)
}
