package hooks

import "context"

// CrashLoopFailures is how many consecutive failures of a child are a crash loop.
const CrashLoopFailures = 3

type alarmKey struct{}

// WithAlarm returns a context in which a singleton calls alarm when a run of a job has failed for
// good, a crash loop begins, or a child has failed and will not run again (final). That happens on one
// node of the cluster. alarm gets the singleton's context, and must not block.
// F is highlander.Failure, which this package cannot import.
func WithAlarm[F any](ctx context.Context, alarm func(ctx context.Context, id string, failure F, final bool)) context.Context {
	return context.WithValue(ctx, alarmKey{}, alarm)
}

// RaiseAlarm calls the function of [WithAlarm], if ctx has one.
func RaiseAlarm[F any](ctx context.Context, id string, failure F, final bool) {
	if alarm, ok := ctx.Value(alarmKey{}).(func(context.Context, string, F, bool)); ok {
		alarm(ctx, id, failure, final)
	}
}
