package retry_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"highlander/internal/base/retry"
)

func TestPausesGrowUpToTheLongest(t *testing.T) {
	b := retry.Backoff{First: 20 * time.Millisecond, Max: 100 * time.Millisecond}
	for range 2 {
		for _, most := range []time.Duration{20, 40, 80, 100, 100} {
			most *= time.Millisecond
			if pause := b.Next(); pause < most/2 || pause > most {
				t.Errorf("a pause of %v, want %v to %v", pause, most/2, most)
			}
		}
		b.Reset()
	}
}

func TestTheFirstPauseIsNoLongerThanTheLongest(t *testing.T) {
	b := retry.Backoff{First: time.Second, Max: time.Millisecond}
	if pause := b.Next(); pause > time.Millisecond {
		t.Errorf("a pause of %v, want 1ms at most", pause)
	}
}

func TestPausesDiffer(t *testing.T) {
	var short, long int
	for range 1000 {
		switch d := (&retry.Backoff{First: time.Second, Max: time.Second}).Next(); {
		case d < time.Second/2 || d > time.Second:
			t.Fatalf("%v, want half a second to a whole one", d)
		case d < 600*time.Millisecond:
			short++
		case d > 900*time.Millisecond:
			long++
		}
	}
	if short == 0 || long == 0 {
		t.Errorf("of 1000, %d are short and %d are long", short, long)
	}
}

func TestSleepEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		began := time.Now()
		if !retry.Sleep(ctx, 2*time.Second) || time.Since(began) != 2*time.Second {
			t.Errorf("it has not slept for 2 s, but %v", time.Since(began))
		}
		if retry.Sleep(ctx, time.Hour) || time.Since(began) != 3*time.Second {
			t.Errorf("it has slept for %v, though the context has ended after 3 s", time.Since(began))
		}
		b := retry.Backoff{First: time.Hour, Max: time.Hour}
		if b.Sleep(ctx) || time.Since(began) != 3*time.Second {
			t.Errorf("it has slept for %v more with a context that has ended", time.Since(began)-3*time.Second)
		}
	})
}

func TestBackoffSleepsForTheNextPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, began := retry.Backoff{First: time.Second, Max: time.Minute}, time.Now()
		for range 3 {
			if !b.Sleep(t.Context()) {
				t.Fatal("it was cut short")
			}
		}
		if took := time.Since(began); took < 3500*time.Millisecond || took > 7*time.Second {
			t.Errorf("three pauses took %v, want half of 7s at least", took)
		}
	})
}
