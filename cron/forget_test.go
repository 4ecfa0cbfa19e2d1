package cron

import (
	"testing"
	"time"
)

func (w *world) forget() {
	w.t.Helper()
	must(w.t, w.Node("operator").Forget(w.t.Context(), "job"))
}

func TestJobThatWasForgottenBeginsWithItsNextTick(t *testing.T) {
	inWorld(t, func(w *world) {
		stop := w.serve("a", Job{})
		w.until("1h10m")
		stop()
		w.until("1h20m")
		w.forget()

		w.until("3h30m")
		stop = w.serve("a", Job{})
		w.until("4h10m")
		stop()

		w.until("5h30m") // an ordinary absence
		w.serve("a", Job{})
		w.expect("a 01:00, a 04:00, a 05:00+30m0s", "01:00 succeeded, 04:00 succeeded, 05:00 succeeded")
	})
}

func TestRetiredJobReturnsWithoutItsFailure(t *testing.T) {
	for name, state := range map[string]string{
		"failed":                 `"results":[{"t":1,"o":"failed","a":1}]`,
		"missed":                 `"results":[{"t":1,"o":"missed","c":2}]`,
		"in the background":      `"results":[{"t":1,"o":"succeeded","a":1,"b":"running"}]`,
		"waiting for a retry":    `"run":{"t":1,"o":"failed","a":1},"retry":2`,
		"running on a dead node": `"run":{"t":1,"a":1,"k":"AAAAAAAA"}`,
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.store(`{"cron":1,"last":"1999-01-01T00:00:00Z","failing":{"h":"` + hostDigest("a") + `","c":3},` + state + "}")
				w.forget()

				job := Job{Run: failing, Rerun: true}
				w.serve("a", job)
				w.serve("b", job)
				w.until("30m")
				if status := w.status(); status.IsFailing() || len(status.Results) != 1 || !status.AcknowledgedAt.IsZero() {
					w.t.Errorf("the status is %+v", status)
				}
				w.expectAlarms()

				w.until("1h10m")
				w.expectFailedInRow(1)
				w.expectHolder("a#1")
			})
		})
	}
}

func TestRetiredJobKeepsItsPause(t *testing.T) {
	inWorld(t, func(w *world) {
		stop := w.serve("a", Job{})
		must(w.t, w.client.Pause(w.t.Context(), "job"))
		stop()
		time.Sleep(time.Minute)
		w.forget()

		w.serve("a", Job{})
		w.until("2h10m")
		w.expect("", "")
	})
}
