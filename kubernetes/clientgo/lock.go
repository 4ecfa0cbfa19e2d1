package clientgo

import (
	"context"
	"time"

	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"highlander/internal/connect/httpproxy"
	"highlander/kubernetes/internal/apiproxy"
)

// timedLock calls onExpiry when its last successful write was sent safeFor ago. client-go itself
// reports a loss too late for a child that needs time to stop: it counts from the reply, and
// leaves 3 s with its usual settings. One goroutine at a time may use a timedLock.
type timedLock struct {
	resourcelock.Interface
	safeFor  time.Duration
	onExpiry func()
	route    *httpproxy.Route // named in the errors, which client-go logs

	timer *time.Timer // nil before the first successful write
}

// routeOf returns the route of a lock's client, or nil if it is direct or unknown.
func routeOf(lock resourcelock.Interface) *httpproxy.Route {
	if l, ok := lock.(*resourcelock.LeaseLock); ok && l.Client != nil {
		return apiproxy.Route(l.Client.Leases(l.LeaseMeta.Namespace))
	}
	return nil
}

// Get implements resourcelock.Interface.
func (l *timedLock) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	record, raw, err := l.Interface.Get(ctx)
	return record, raw, apiproxy.Explain(l.route, err)
}

// Create implements resourcelock.Interface.
func (l *timedLock) Create(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	return l.write(ctx, record, l.Interface.Create)
}

// Update implements resourcelock.Interface.
func (l *timedLock) Update(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	return l.write(ctx, record, l.Interface.Update)
}

func (l *timedLock) write(ctx context.Context, record resourcelock.LeaderElectionRecord, send func(context.Context, resourcelock.LeaderElectionRecord) error) error {
	// Other electors compare RenewTime in whole seconds, so they notice only the first renewal
	// within a second.
	noticed := record.RenewTime.Add(-time.Duration(record.RenewTime.Nanosecond()))
	if err := send(ctx, record); err != nil {
		return apiproxy.Explain(l.route, err)
	}
	l.stopTimer()
	left := time.Until(noticed.Add(l.safeFor))
	if left <= 0 {
		l.onExpiry() // before the elector starts a child
		return nil
	}
	l.timer = time.AfterFunc(left, l.onExpiry)
	return nil
}

func (l *timedLock) stopTimer() {
	if l.timer != nil {
		l.timer.Stop()
	}
}
