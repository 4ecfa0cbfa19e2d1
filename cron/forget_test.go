package cron

import (
	"testing"

	"highlander"
)

func TestJobThatWasForgottenBeginsWithItsNextTick(t *testing.T) {
	inWorld(t, func(w *world) {
		stop := w.serve("a", Job{})
		w.until("1h10m")
		stop()
		w.until("1h20m")
		must(w.t, w.Node("operator").(highlander.Inspector).Forget(w.t.Context(), "job"))

		w.until("3h30m")
		stop = w.serve("a", Job{})
		w.until("4h10m")
		stop()

		w.until("5h30m") // an ordinary absence
		w.serve("a", Job{})
		w.expect("a 01:00, a 04:00, a 05:00+30m0s", "01:00 succeeded, 04:00 succeeded, 05:00 succeeded")
	})
}
