package placement

import (
	"cmp"
	"math"
	"testing"
	"time"
)

func TestOrder(t *testing.T) {
	order := []struct {
		rank Rank
		load int
	}{
		{Rank{Priority: 1, Spread: true}, 9},
		{Rank{Spread: true}, 1},
		{Rank{Spread: true}, 2},
		{Rank{}, 0},
		{Rank{Priority: -1}, 0},
		{Rank{Priority: 9, Last: true}, 0},
		{Rank{Priority: 8, Last: true}, 0},
		{Rank{Priority: 9, Last: true, Failed: true}, 0},
	}
	for i, a := range order {
		for j, b := range order {
			if got := Compare(a.rank, b.rank, a.load, b.load); got != cmp.Compare(i, j) {
				t.Errorf("%+v compares with %+v as %d", a, b, got)
			}
		}
	}
	if Compare(Rank{}, Rank{}, 1, 2) != 0 {
		t.Error("the load counts for an id that is not spread")
	}
}

func TestWaits(t *testing.T) {
	const s = time.Second
	c := Candidate[time.Duration]{PreemptAfter: 30 * s, GoLastFor: 60 * s, WaitingSince: 100 * s}
	endless := c
	endless.PreemptAfter, endless.GoLastFor = math.MaxInt64, math.MaxInt64
	newcomer := Candidate[time.Duration]{WaitingSince: 100 * s, ArrivedAt: 100 * s}

	for name, test := range map[string]struct{ got, want time.Duration }{
		"preemption follows going last":   {c.PreemptsAt(), 190 * s},
		"two deaths":                      {c.SharesAt(0, 2), 200 * s},
		"many deaths":                     {c.SharesAt(0, 99), 160*s + 64*10*s},
		"no overflow":                     {endless.PreemptsAt(), 100*s + 2*longestWait},
		"a share follows the quiet time":  {newcomer.SharesAt(120*s, 0), 130 * s},
		"other nodes cannot put it off":   {newcomer.SharesAt(500*s, 0), 160 * s},
		"a share also follows going last": {c.SharesAt(0, 0), 170 * s},
	} {
		if test.got != test.want {
			t.Errorf("%s: %v, want %v", name, test.got, test.want)
		}
	}
}
