package alarm

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/test/suite"
)

func TestSlowJoinIsReportedAndSoIsItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent, calls []Message
		to := Receivers{
			Send: func(m Message) { sent = append(sent, m) },
			Notify: func(m Message) error {
				if calls = append(calls, m); len(calls) == 1 {
					return errors.New("502")
				}
				return nil
			},
		}
		for _, takes := range []time.Duration{ReportAfter - time.Second, remindAfter + time.Hour} {
			joined := make(chan struct{})
			time.AfterFunc(takes, func() { close(joined) })
			ReportSlowJoin(t.Context(), "x", joined, nil, to)
		}

		const failure, recovery = "x: cluster does not answer", "x: cluster answers again"
		expectTexts(t, sent, failure, recovery)
		expectTexts(t, calls, failure, failure, "Reminder: "+failure, recovery)
	})
}

func TestUnsentMessageOfASlowJoinIsDroppedIfTheWorkWentOn(t *testing.T) {
	for startsAfter, want := range map[time.Duration][]string{
		0:                         nil,
		ReportAfter + time.Second: {"x: cluster does not answer", "x: cluster answers again"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, joined, start := highlandertest.New().Node("a"), make(chan struct{}), time.Now()
			time.AfterFunc(time.Minute, func() { close(joined) })
			time.AfterFunc(startsAfter, func() {
				if _, err := c.Acquire(t.Context(), "x", highlander.AcquireOptions{}); err != nil {
					t.Error(err)
				}
			})

			var calls []Message
			ReportSlowJoin(t.Context(), "x", joined, func() highlander.Cluster { return c }, Receivers{Send: func(Message) {}, Notify: func(m Message) error {
				if time.Since(start) <= time.Minute {
					return errors.New("network is unreachable")
				}
				calls = append(calls, m)
				return nil
			}})
			suite.Must(t, c.Close())
			expectTexts(t, calls, want...)
		})
	}
}
