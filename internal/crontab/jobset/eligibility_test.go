package jobset

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"highlander"
)

func TestSetMovesAfterAFailureOnlyIfItsNodeIsIneligible(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var unmounted atomic.Bool
		onlyIf := highlander.WithEligibility(highlander.Eligibility{Check: func(context.Context) error {
			if unmounted.Load() {
				return errors.New("no mount")
			}
			return nil
		}})
		job, other := broken("x"), hourly("y", 10*time.Second)
		job.Retries = 1
		w.serveSet("a", Config{Name: "shop", Options: []highlander.Option{onlyIf}}, job, other)
		w.serve("b", job, other)
		w.until("1h10m")
		unmounted.Store(true)
		must(t, w.client.Trigger(t.Context(), "shop/y"))
		must(t, w.client.Trigger(t.Context(), "shop/x"))
		w.until("1h20m")

		w.expectStarts("x@01:00/a x@01:00/a x@01:10/a x@01:10/b y@01:00/a y@01:10/a")
		if counts := w.status("shop/y").Counts; counts.Succeeded != 2 {
			t.Errorf("the other run has not drained: %+v", counts)
		}

		report, err := w.operator.Inspect(t.Context())
		must(t, err)
		for _, id := range report.IDs {
			if len(id.History) != 1 || id.History[0].Reason != highlander.ReasonIneligible {
				t.Errorf("the history of %s is %+v", id.ID, id.History)
			}
		}
	})
}
