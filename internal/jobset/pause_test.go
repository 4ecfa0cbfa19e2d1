package jobset

import (
	"context"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/cronline"
)

func TestPauseOfACrontabOutlastsReloadsTakeOversAndRestarts(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		added := hourly("added", 0)
		added.Schedule = "30 * * * *"
		a := w.serve("a", old, same)
		must(t, w.client.Pause(t.Context(), "shop"))
		a.reload(old, same, added)
		w.until("1h40m")
		b := w.serve("b", edited, same, added)
		a.stop()
		w.until("2h10m")
		b.stop()
		w.until("3h10m")
		w.serve("c", edited, same, added)
		w.until("3h40m")

		must(t, w.client.Resume(t.Context(), "shop"))
		for _, id := range []string{"shop/edited", "shop/same"} {
			if s := w.status(id); s.Paused || s.Counts != (cron.Counts{Paused: 3}) {
				t.Errorf("%s has %+v", id, s)
			}
		}
		w.until("4h40m")
		w.expectStarts("added@04:30/c edited@04:00/c same@04:00/c")
	})
}

func TestResumedCrontabLeavesJobsThatWerePausedByThemselves(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.serve("a", hourly("before", 0), hourly("meanwhile", 0), same)
		must(t, w.client.Pause(t.Context(), "shop/before"))
		must(t, w.client.Pause(t.Context(), "shop"))
		must(t, w.client.Pause(t.Context(), "shop/meanwhile"))
		must(t, w.client.Resume(t.Context(), "shop"))
		w.until("1h10m")
		w.expectStarts("same@01:00/a")
	})
}

func TestJobOfAPausedCrontabCanBeTriggeredButNotResumed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.serve("a", same)
		must(t, w.client.Pause(t.Context(), "shop"))
		if err := w.client.Resume(t.Context(), "shop/same"); err == nil || !strings.Contains(err.Error(), "resume the crontab first") {
			t.Errorf("Resume returned %v", err)
		}
		must(t, w.client.Trigger(t.Context(), "shop/same"))
		w.until("1h10m")
		w.expectStarts("same@00:00/a")
	})
}

func TestPauseOfACrontabDoesNotWaitForARunThatDrains(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := w.serve("a", release("v1", 30*time.Minute))
		w.serve("b", release("v1", 0))
		w.until("1h10m")
		a.stop()
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		must(t, w.client.Pause(ctx, "shop"))
		w.until("2h10m")
		w.expectStarts("v1@01:00/a")
	})
}

// A holder of release 0.3 reads no messages.
func TestPauseOfACrontabFailsIfItsHolderDoesNotAnswer(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.serve("a", same).stop()
		_, err := w.operator.Acquire(t.Context(), "shop", highlander.AcquireOptions{})
		must(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		if err := w.client.Pause(ctx, "shop"); err == nil || !strings.Contains(err.Error(), "release 0.3") {
			t.Errorf("Pause returned %v", err)
		}
	})
}

// Release 0.3 requires its header, and then whole keys.
func TestStoredPauseIsRead(t *testing.T) {
	const stored = "crontab 1\n\x00\x00\x00\x00\xba\x78\x16\xbf"
	r, err := decodeRoster([]byte(stored))
	must(t, err)
	if !cronline.IsPaused([]byte(stored)) || len(r) != 1 || string(r.encode(true)) != stored || cronline.IsPaused(r.encode(false)) {
		t.Errorf("roster %v is stored as %q", r, r.encode(true))
	}
}
