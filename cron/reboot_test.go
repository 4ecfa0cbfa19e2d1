package cron

import (
	"testing"
	"time"
)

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

func TestDaemonThatMovesHasNotFailed(t *testing.T) {
	inWorld(t, func(w *world) {
		job := Job{Schedule: "@reboot", Run: taking(100 * time.Hour)}
		stop := w.serve("a", job)
		w.serve("b", job)
		w.serve("c", job)
		w.until("1h")
		stop()
		w.until("2h")
		w.Crash("b")
		w.until("3h")
		w.expect("a 00:00, b 01:00, c 02:00", "")

		must(w.t, w.client.Stop(w.t.Context(), "job"))
		w.expect("a 00:00, b 01:00, c 02:00", "02:00 interrupted")
		must(w.t, w.client.Trigger(w.t.Context(), "job"))
		if run, ok := w.status().LastRun(); ok {
			w.t.Errorf("while the daemon runs, its last run is %+v", run)
		}
	})
}

func TestRebootJobThatIsPausedRunsWhenItIsResumed(t *testing.T) {
	inWorld(t, func(w *world) {
		stop := w.serve("a", Job{Schedule: "@reboot"})
		w.serve("b", Job{Schedule: "@reboot"})
		must(w.t, w.client.Pause(w.t.Context(), "job"))
		stop()
		w.until("1h")
		must(w.t, w.client.Resume(w.t.Context(), "job"))
		w.expect("a 00:00, b 01:00", "00:00 succeeded, 01:00 succeeded")
	})
}
