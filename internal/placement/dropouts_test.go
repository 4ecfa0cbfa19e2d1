package placement

import (
	"testing"
	"time"
)

func TestNodeGoesLastAfterItsSecondDropoutWithinTenMinutes(t *testing.T) {
	const minute = time.Minute
	for name, test := range map[string]struct {
		at   []time.Duration
		want time.Duration
	}{
		"one":              {[]time.Duration{minute}, 0},
		"one, seen twice":  {[]time.Duration{minute, minute + time.Second}, 0},
		"two":              {[]time.Duration{minute, 10 * minute}, 20 * minute},
		"two, far apart":   {[]time.Duration{minute, 12 * minute}, 0},
		"a third prolongs": {[]time.Duration{minute, 2 * minute, 9 * minute}, 19 * minute},
	} {
		var d Dropouts[time.Duration]
		for _, at := range test.at {
			d.Note(at)
		}
		if got := d.LastUntil(); got != test.want {
			t.Errorf("%s: it goes last until %v, want %v", name, got, test.want)
		}
	}
}
