package engine

import (
	"testing"

	"highlander/internal/hooks"
)

// Nodes of different releases compare their digests.
func TestDigestOfACopyStays(t *testing.T) {
	a, b := Job{ID: "a", Definition: "./one"}, Job{ID: "b", Definition: "./two"}
	for _, jobs := range [][]Job{{a, b}, {b, a}} {
		want := hooks.CrontabCopy{Name: "shop", Jobs: 2, Digest: "bc462b"}
		if got := copyOf("shop", jobs); got != want {
			t.Errorf("the copy is %+v, want %+v", got, want)
		}
	}
}
