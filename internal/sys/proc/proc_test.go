//go:build linux

package proc

import "testing"

func TestParseStat(t *testing.T) {
	const stat = "7 (a) Z 1 (b)) S 12 345 6789 "
	want := Process{PID: 7, Name: "a) Z 1 (b)", State: 'S', Parent: 12, Group: 345, Session: 6789}
	if got, ok := parseStat(7, []byte(stat+"0 -1")); !ok || got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for length := range len(stat) {
		if got, ok := parseStat(7, []byte(stat[:length])); ok {
			t.Errorf("%q is parsed as %+v", stat[:length], got)
		}
	}
}
