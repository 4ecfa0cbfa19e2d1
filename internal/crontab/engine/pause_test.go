package engine

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
)

func TestPauseOfACrontabOutlastsReloadsTakeOversAndRestarts(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		old, edited, same, added := often("old", 0), often("edited", 0), often("same", 0), often("added", 0)
		added.Schedule = "3/6 * * * *"
		a := w.serve("a", old, same)
		must(t, w.client.Pause(t.Context(), "shop"))
		a.reload(old, same, added)
		w.until("10m")
		b := w.serve("b", edited, same, added)
		a.stop()
		w.until("13m")
		b.stop()
		w.until("19m")
		w.serve("c", edited, same, added)
		w.until("22m")

		must(t, w.client.Resume(t.Context(), "shop"))
		for _, id := range []string{"shop/edited", "shop/same"} {
			if s := w.status(id); s.Paused || s.Counts != (cron.Counts{Paused: 3}) {
				t.Errorf("%s has %+v", id, s)
			}
		}
		w.until("28m")
		w.expectStarts("added@00:27/c edited@00:24/c same@00:24/c")
	})
}

func TestResumedCrontabLeavesJobsThatWerePausedByThemselves(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.serve("a", often("before", 0), often("meanwhile", 0), often("same", 0))
		must(t, w.client.Pause(t.Context(), "shop/before"))
		must(t, w.client.Pause(t.Context(), "shop"))
		must(t, w.client.Pause(t.Context(), "shop/meanwhile"))
		must(t, w.client.Resume(t.Context(), "shop"))
		w.until("7m")
		w.expectStarts("same@00:06/a")
	})
}

func TestJobOfAPausedCrontabCanBeTriggeredButNotResumed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.serve("a", often("same", 0))
		must(t, w.client.Pause(t.Context(), "shop"))
		if err := w.client.Resume(t.Context(), "shop/same"); err == nil || !strings.Contains(err.Error(), `resume "shop" first`) {
			t.Errorf("Resume returned %v", err)
		}
		must(t, w.client.Trigger(t.Context(), "shop/same"))
		w.until("7m")
		w.expectStarts("same@00:00/a")
	})
}

func TestPauseOfACrontabDoesNotWaitForARunThatDrains(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := w.serve("a", release("v1", 3*time.Minute))
		w.serve("b", release("v1", 0))
		w.until("7m")
		a.stop()
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		must(t, w.client.Pause(ctx, "shop"))
		w.until("13m")
		w.expectStarts("v1@00:06/a")
	})
}

func TestPauseOfACrontabFailsIfItsHolderDoesNotAnswer(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.serve("a", often("same", 0)).stop()
		_, err := w.operator.Acquire(t.Context(), "shop", highlander.AcquireOptions{})
		must(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		if err := w.client.Pause(ctx, "shop"); err == nil || !strings.Contains(err.Error(), "has not confirmed") {
			t.Errorf("Pause returned %v", err)
		}
	})
}

func TestStoredPauseIsRead(t *testing.T) {
	for stored, want := range map[string]cronline.Pause{
		"":                 {},
		"\x00\x00\x00\x00": {IsOn: true},
		"\x00\x00\x00\x00\xff\xff\xff\xff\x00\x00\x01\x00\x00\x00\x00\x01": {IsOn: true, Until: time.UnixMilli(1<<40 + 1)},
	} {
		stored = "crontab 1\n" + stored + "\xba\x78\x16\xbf"
		r, err := decodeJoinedJobs([]byte(stored))
		must(t, err)
		pause, _ := cronline.CutPause([]byte(stored))
		if pause != want || cronline.IsPaused([]byte(stored)) != want.IsOn || len(r) != 1 || string(r.encode(want)) != stored {
			t.Errorf("%q is read as %+v and %v", stored, pause, r)
		}
		if sent, ok := cronline.ParsePause(want.Message()); !ok || sent != want {
			t.Errorf("%q is read as %+v", want.Message(), sent)
		}
	}
}

func TestTimedPauseOfACrontabEndsOnTheNextHolder(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := w.serve("a", often("same", 0))
		must(t, w.client.PauseUntil(t.Context(), "shop", w.begin.Add(time.Minute)))
		must(t, w.client.PauseUntil(t.Context(), "shop", w.begin.Add(18*time.Minute)))
		w.serve("b", often("same", 0))
		a.stop()
		w.until("18m1s")
		w.expectStarts("same@00:18/b")
		want := cron.TickRange{First: w.begin.Add(6 * time.Minute).UTC(), Last: w.begin.Add(12 * time.Minute).UTC(), Count: 2}
		if s := w.status("shop/same"); s.PausedTicks != want || !s.CrontabResumedAt.IsZero() {
			t.Errorf("the status is %+v", s)
		}

		must(t, w.client.PauseUntil(t.Context(), "shop", w.begin.Add(20*time.Minute)))
		must(t, w.client.Pause(t.Context(), "shop"))
		w.until("25m")
		must(t, w.client.PauseUntil(t.Context(), "shop", w.begin.Add(20*time.Minute)))
		w.until("31m")
		w.expectStarts("same@00:18/b same@00:30/b")
	})
}

func TestTickAfterATimedPauseCatchesUp(t *testing.T) {
	for _, id := range []string{"shop", "shop/old"} {
		t.Run(id, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				a := w.serve("a", often("old", 0))
				must(t, w.client.PauseUntil(t.Context(), id, w.begin.Add(10*time.Minute)))
				a.reload(often("edited", 0))
				w.until("1m")
				a.stop()
				w.until("13m")
				w.serve("b", often("edited", 0))
				w.expectStarts("edited@00:12/b")
			})
		})
	}
}

func TestJobStaysPausedUntilBothPausesHaveEnded(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.serve("a", often("early", 0), often("late", 0))
		for id, end := range map[string]time.Duration{"shop/early": time.Minute, "shop": 10 * time.Minute, "shop/late": 15 * time.Minute} {
			must(t, w.client.PauseUntil(t.Context(), id, w.begin.Add(end)))
		}
		w.until("19m")
		w.expectStarts("early@00:12/a early@00:18/a late@00:18/a")
	})
}

func TestRequestForOneJobRefusesTheNameOfACrontab(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.serve("a", same)
		for name, request := range map[string]func(context.Context, string) error{"stop": w.client.Stop, "trigger": w.client.Trigger} {
			if err := request(t.Context(), "shop"); !errors.Is(err, cronline.ErrWholeCrontab) || !errors.Is(err, cron.ErrNotJob) {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}
