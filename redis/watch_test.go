package redis

import (
	"testing"

	"highlander/store"
)

func TestOnlyARevisionAndOneLineAreARecord(t *testing.T) {
	if got, want := parseRecord("k", "12.3 two words"), (store.Record{Key: "k", Revision: "12.3", Value: "two words"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for _, stored := range []string{"", "12", "12 ", " value", "1x2 value", "12 two\nlines"} {
		if got := parseRecord("k", stored); got != (store.Record{Key: "k"}) {
			t.Errorf("%q is read as %+v", stored, got)
		}
	}
}
