package coordinator

import (
	"testing"
	"time"
)

func TestOnlyANodeThatReturnsToALargerGroupHasDroppedOut(t *testing.T) {
	for name, test := range map[string]struct {
		groups    [3]string // of the coordinator a, and of b and c
		wasCutOff bool
		want      string
	}{
		"a follower returns":                {[3]string{"a", "a", timedOutOf("a")}, false, "c"},
		"the coordinator returns":           {[3]string{"a", "b", "b"}, true, "a"},
		"a node joins":                      {[3]string{"a", "a", ""}, false, ""},
		"all were cut off":                  {[3]string{"a", timedOutOf("a"), timedOutOf("a")}, true, ""},
		"all were cut off, and c is slower": {[3]string{"a", "a", timedOutOf("a")}, true, ""},
	} {
		var peers []*peer
		sizes := map[string]int{}
		for i, group := range test.groups {
			peers = append(peers, &peer{Name: "abc"[i : i+1], group: group, follower: follower{claimsKnown: true}})
			sizes[group]++
		}
		delete(sizes, "")

		g := groups{self: peers[0]}
		g.noteDropouts(peers, sizes, test.wasCutOff, time.Hour)
		got := ""
		for _, p := range peers {
			if p.dropouts.IsRecent(time.Hour) {
				got += p.Name
			}
		}
		if got != test.want {
			t.Errorf("%s: %q has dropped out, want %q", name, got, test.want)
		}
	}
}
