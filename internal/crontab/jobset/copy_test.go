package jobset

import (
	"testing"

	"highlander"
	"highlander/cron"
)

// Nodes of different releases compare their hints.
func TestHintOfACopyStays(t *testing.T) {
	a, b := Job{Job: cron.Job{ID: "a"}, Definition: "./one"}, Job{Job: cron.Job{ID: "b"}, Definition: "./two"}
	for _, jobs := range [][]Job{{a, b}, {b, a}} {
		c := copyOf("shop & co", jobs)
		c.Bad = true
		const want = "bad=true&crontab=shop+%26+co&digest=bc462b&jobs=2"
		if hint := c.Hint(); hint != want {
			t.Errorf("the hint is %q, want %q", hint, want)
		}
		if got, _ := CopyOn(highlander.Member{Hint: want + "&later=1"}); got != c {
			t.Errorf("the hint is read as %+v, want %+v", got, c)
		}
	}
}
