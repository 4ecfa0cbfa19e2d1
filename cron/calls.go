package cron

import (
	"context"
	"slices"
	"sync"
	"time"

	"highlander/internal/hooks"
)

// call is one call of Job.Run that has not returned. Only the time within such a call counts against Job.Shutdown.
// The holder's own code starts nothing once the lease has ended, however long a starved process keeps it waiting.
type call struct {
	hooks.Call
	attempt *attempt
	began   time.Time
	cause   error // with which it was told to stop
}

// openCalls lists the calls of one job. Its methods may be called concurrently.
type openCalls struct {
	mu   sync.Mutex
	list []*call // the oldest first
}

// track returns run with the bookkeeping around it. wake is called when the call is told to stop.
func (o *openCalls) track(a *attempt, run func(context.Context) error, wake func()) func(context.Context) error {
	return func(ctx context.Context) error {
		c := &call{Tick: TickOf(ctx), attempt: a, began: time.Now()}
		o.update(func() { o.list = append(o.list, c) })
		defer o.update(func() { o.list = slices.DeleteFunc(o.list, func(other *call) bool { return other == c }) })
		defer context.AfterFunc(ctx, func() {
			o.update(func() { c.ToldAt, c.cause = time.Now(), context.Cause(ctx) })
			wake()
		})()
		return run(ctx)
	}
}

func (o *openCalls) update(change func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	change()
}

// snapshot returns copies of the calls, the oldest first.
func (o *openCalls) snapshot() (calls []call) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, c := range o.list {
		calls = append(calls, *c)
	}
	return calls
}
