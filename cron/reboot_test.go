package cron

import "testing"

func TestRebootJobRunsAtEachTakeOver(t *testing.T) {
	inWorld(t, func(w *world) {
		job := Job{Schedule: "@reboot"}
		stop := w.serve("a", job)
		w.serve("b", job)
		w.serve("c", job)
		w.until("1h")
		stop()
		w.until("2h")
		w.Crash("b")
		w.until("3h")
		w.expect("a 00:00, b 01:00, c 02:00", "00:00 succeeded, 01:00 succeeded, 02:00 succeeded")
	})
}
