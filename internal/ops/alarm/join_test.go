package alarm

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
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
			ReportSlowJoin(t.Context(), "x", joined, to)
		}

		const failure, recovery = "x: cluster does not answer", "x: cluster answers again"
		expectTexts(t, sent, failure, recovery)
		expectTexts(t, calls, failure, failure, "Reminder: "+failure, recovery)
	})
}
