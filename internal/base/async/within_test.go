package async

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLateResultIsDiscarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		discarded := make(chan time.Duration, 2)
		for _, takes := range []time.Duration{time.Second, time.Hour} {
			call := func() time.Duration { time.Sleep(takes); return takes }
			if got, isInTime := Within(time.Minute, call, func(late time.Duration) { discarded <- late }); isInTime != (takes < time.Minute) || isInTime && got != takes {
				t.Errorf("a call of %v returns %v, %t", takes, got, isInTime)
			}
		}
		if got := <-discarded; got != time.Hour {
			t.Errorf("the result %v was discarded", got)
		}
	})
}
