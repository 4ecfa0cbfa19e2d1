package cron

import (
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestRetryIsAnnouncedOnlyIfItCanStart(t *testing.T) {
	start := at("2027-01-01T00:00:00Z")
	tick := start.Add(time.Minute)
	pause := func(m *stateMachine) { m.handleRequest(tick, newRequest(actionPause)) }
	nothing := func(*stateMachine) {}

	for name, test := range map[string]struct {
		delay            time.Duration
		before, after    func(*stateMachine) // the end of the attempt
		warnings, errors int
	}{
		"before the next tick": {59 * time.Second, nothing, nothing, 1, 0},
		"at the next tick":     {time.Minute, nothing, nothing, 0, 1},
		"during a pause":       {time.Second, pause, nothing, 0, 1},
		"canceled by a pause":  {time.Second, nothing, pause, 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			var log strings.Builder
			m := newTestStateMachine(t, Job{Schedule: "* * * * *", Retries: 2, RetryDelay: test.delay}, start)
			m.log = slog.New(slog.NewTextHandler(&log, nil))
			m.advance(tick)
			m.markStarted(tick)
			test.before(m)
			m.endAttempt(tick, m.Run, attemptEnd{outcome: Failed, cause: "boom"})
			test.after(m)
			m.advance(tick)

			warnings, errors := strings.Count(log.String(), "it will be tried again"), strings.Count(log.String(), "level=ERROR")
			if warnings != test.warnings || errors != test.errors || len(m.ended) != test.errors {
				t.Errorf("%d final results, and the log:\n%s", len(m.ended), &log)
			}
		})
	}
}
