package main

import (
	"context"
	"errors"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"highlander"
)

// serveGocron runs the job of cron-restarts.
func serveGocron(ctx context.Context, url, id string, child highlander.ServiceFunc) error {
	// gocron does not tell a task its tick.
	task := gocron.NewTask(func(ctx context.Context) error { return recordRun(ctx, id, time.Now()) })
	return whileServing(child, func() error {
		return runGocron(ctx, url, "* * * * * *", map[string]gocron.Task{id: task}, func() {})
	})
}

// runGocron runs jobs until ctx ends, with gocron's defaults and a distributed locker.
func runGocron(ctx context.Context, url, schedule string, jobs map[string]gocron.Task, started func(), lock ...redsync.Option) error {
	options, err := redis.ParseURL(url)
	if err != nil {
		return err
	}
	client := redis.NewClient(options)
	defer func() { _ = client.Close() }()

	scheduler, err := gocron.NewScheduler(gocron.WithDistributedLocker(redisLocker{redsync.New(goredis.NewPool(client)), lock}))
	if err != nil {
		return err
	}
	for name, task := range jobs {
		if _, err := scheduler.NewJob(gocron.CronJob(schedule, true), task, gocron.WithName(name)); err != nil {
			return errors.Join(err, scheduler.Shutdown())
		}
	}

	scheduler.Start()
	started()
	<-ctx.Done()
	return scheduler.Shutdown()
}

// redisLocker does what gocron-redis-lock does as its README sets it up: it tries a redsync mutex once.
type redisLocker struct {
	mutexes *redsync.Redsync
	options []redsync.Option
}

func (l redisLocker) Lock(ctx context.Context, key string) (gocron.Lock, error) {
	mutex := l.mutexes.NewMutex(key, append([]redsync.Option{redsync.WithTries(1)}, l.options...)...)
	if err := mutex.LockContext(ctx); err != nil {
		return nil, err
	}
	return redisLock{mutex}, nil
}

type redisLock struct{ mutex *redsync.Mutex }

func (l redisLock) Unlock(ctx context.Context) error {
	_, err := l.mutex.UnlockContext(ctx)
	return err
}
