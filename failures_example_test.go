package highlander_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/highlandertest"
)

// A child that is stuck is stopped and started again: on another node if one waits, else here.
func ExampleWithHealthCheck() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	var stuck atomic.Bool
	runs := 0
	worker := highlander.ServiceFunc(func(ctx context.Context) error {
		runs++
		stuck.Store(runs == 1)
		if runs == 2 {
			stop()
		}
		<-ctx.Done()
		fmt.Println(context.Cause(ctx))
		return nil
	})
	check := func(context.Context) error {
		if stuck.Load() {
			return errors.New("no progress")
		}
		return nil
	}

	cluster := highlandertest.New()
	_ = highlander.Wrap(cluster.Node("a"), highlander.ChildSpec{ID: "worker", Service: worker},
		highlander.WithHealthCheck(highlander.HealthCheck{Check: check, Interval: 10 * time.Millisecond}),
		highlander.WithBackoff(30*time.Second),
	).Serve(ctx)
	// Output:
	// highlander: the child is unhealthy
	// highlander: shutdown
}
