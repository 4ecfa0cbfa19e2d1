package compat

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/internal/ops/problems"
	"highlander/internal/test/suite"
	"highlander/store"
	"highlander/store/storetest"
)

// A node of the last release compares "steady" with "beat", so both must remain Unix times in milliseconds.
func TestSteadySessionKeepsItsUnits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, written, start := storetest.NewServer(), new(writeLog), time.Now()
		clock := func() time.Duration { return time.Hour + time.Since(start) }
		node, err := store.New(recordingStore{server.Open(), written}, store.Options{Clock: clock, Logger: suite.Logger()})
		must(t, err)
		defer func() { must(t, node.Close()) }()
		_, err = node.Acquire(t.Context(), reportID, highlander.AcquireOptions{})
		must(t, err)
		time.Sleep(time.Minute)

		var sessions struct {
			Record []struct{ Steady, Beat int64 }
		}
		must(t, json.Unmarshal([]byte(written.under("node/")), &sessions))
		last := sessions.Record[len(sessions.Record)-1]
		isSteadySinceStart := time.UnixMilli(last.Steady).Sub(start).Abs() < time.Second
		isRenewedRecently := time.Since(time.UnixMilli(last.Beat)).Abs() < 30*time.Second
		if !isSteadySinceStart || !isRenewedRecently {
			t.Errorf("a minute after its start at %d, the session has %+v", start.UnixMilli(), last)
		}
	})
}

// Interruptions have no record of their own. Each release derives them from the history of the id.
func TestInterruptionsOf09AreRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		last := time.Date(2027, 1, 4, 3, 2, 0, 0, time.UTC)
		time.Sleep(time.Until(last.Add(time.Minute))) // the session must be live

		server := storetest.NewServer()
		server.Edit(func(values map[string]string) {
			values["node/a-1-1"] = `{"node":"a#1","since":"2027-01-04T03:02:05Z","ttl_ms":600000,"beat":1799031785000,"steady":1799031725000}`
			values["id/mailer"] = `{"id":"mailer","token":1799031725000,"since":"2027-01-04T03:02:05Z","holder":"node/a-1-1","history":[` +
				`{"time":"2027-01-04T03:02:00Z","node":"a#1","reason":"disconnected","server":"slow"},` +
				`{"time":"2027-01-04T03:01:30Z","node":"a#1","reason":"died"},` +
				`{"time":"2027-01-04T03:01:00Z","node":"a#1","reason":"disconnected","server":"unreachable"}]}`
		})
		report, err := openNodeInBubble(t, server).Inspect(t.Context())
		must(t, err)
		if end := report.IDs[0].History[0]; end.Server != "slow" {
			t.Errorf("the last lease has ended with %+v", end)
		}

		for after, want := range map[time.Duration]problems.Kind{
			time.Minute: "keeps being interrupted", 5 * time.Minute: "interrupted repeatedly",
		} {
			if got, _ := problems.Assess(report, last.Add(after)).ProblemOf("mailer"); got.Kind != want {
				t.Errorf("%v after the last interruption, the problem is %+v, want %q", after, got, want)
			}
		}
	})
}
