package highlander_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/highlandertest"
)

// embedsNil has all methods of an error, and each of them panics.
type embedsNil struct{ *fs.PathError }

// nilFailures are the ways in which users' code can fail with a nil pointer for an error.
var nilFailures = func() map[string]highlander.ServiceFunc {
	var pointer *fs.PathError
	failures := map[string]highlander.ServiceFunc{}
	for name, err := range map[string]error{
		"bare":     pointer,
		"wrapped":  fmt.Errorf("open: %w", pointer),
		"joined":   errors.Join(errBoom, pointer),
		"embedded": embedsNil{},
		"ours":     (*highlander.PanicError)(nil),
	} {
		failures[name] = func(context.Context) error { return err }
		failures[name+" in a panic"] = func(context.Context) error { panic(err) }
	}
	return failures
}()

func TestNilPointerAsAnErrorIsAFailure(t *testing.T) {
	type option = highlander.Option
	wrap := func(c highlander.Cluster, child highlander.Service, opts ...option) highlander.Service {
		return highlander.Wrap(c, highlander.ChildSpec{ID: "x", Service: child}, opts...)
	}
	idle := highlander.ServiceFunc(untilStopped)
	for place, test := range map[string]struct {
		event highlander.EventKind
		wrap  func(c highlander.Cluster, fail highlander.ServiceFunc, opts ...option) highlander.Service
	}{
		"child": {highlander.EventGaveUp, func(c highlander.Cluster, fail highlander.ServiceFunc, opts ...option) highlander.Service {
			return wrap(c, fail, opts...)
		}},
		"supervised child": {highlander.EventRestarted, func(c highlander.Cluster, fail highlander.ServiceFunc, opts ...option) highlander.Service {
			return wrap(c, oneForOne(fail), opts...)
		}},
		"health check": {highlander.EventUnhealthy, func(c highlander.Cluster, fail highlander.ServiceFunc, opts ...option) highlander.Service {
			return wrap(c, idle, append(opts, highlander.WithHealthCheck(highlander.HealthCheck{Check: fail}))...)
		}},
		"eligibility check": {highlander.EventIneligible, func(c highlander.Cluster, fail highlander.ServiceFunc, opts ...option) highlander.Service {
			return wrap(c, idle, append(opts, highlander.WithEligibility(highlander.Eligibility{Check: fail}), highlander.WithMaxWait(0))...)
		}},
	} {
		for name, fail := range nilFailures {
			t.Run(place+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var log strings.Builder
					var text string
					s := test.wrap(highlandertest.New().Node("a"), fail,
						highlander.WithLogger(slog.New(slog.NewJSONHandler(&log, nil))),
						highlander.WithObserver(func(e highlander.Event) {
							if e.Kind == test.event && !errors.Is(e.Err, fs.ErrNotExist) {
								text = e.Err.Error()
							}
						}))

					_, err := serveFor(t, s, 2*time.Minute)
					if errors.Is(err, fs.ErrNotExist) || err.Error() == "" || text == "" || strings.Contains(log.String(), "!PANIC") {
						t.Errorf("Serve returned %v, the event has %q, and the log:\n%s", err, text, &log)
					}
				})
			})
		}
	}
}

func TestNilPointerAsTheErrorOfAJobIsAFailedRun(t *testing.T) {
	for name, fail := range nilFailures {
		synctest.Test(t, func(t *testing.T) {
			node := highlandertest.New().Node("a")
			_, _ = serveFor(t, cron.Wrap(node, cron.Job{ID: "x", Schedule: "@hourly", Run: fail}), 90*time.Minute)
			if status, err := cron.DecodeStatus(idStatus(t, node).Checkpoint); err != nil || status.Counts.Failed != 1 {
				t.Errorf("%s: %+v, %v; want one failed run", name, status.Counts, err)
			}
		})
	}
}
