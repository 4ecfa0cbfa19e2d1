package placement

import (
	"strings"
	"testing"
	"time"

	"highlander"
)

var epoch = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

// history parses ends such as "90s a#1 failed", the oldest first, with times after the epoch.
func history(t *testing.T, text string) (ends []highlander.LeaseEnd) {
	t.Helper()
	for end := range strings.SplitSeq(text, ",") {
		words := strings.Fields(end)
		after, err := time.ParseDuration(words[0])
		if err != nil {
			t.Fatal(err)
		}
		ends = append([]highlander.LeaseEnd{{Time: epoch.Add(after), Node: words[1], Reason: highlander.Reason(words[2])}}, ends...)
	}
	return ends
}

func TestProbation(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0s a#1 stopped":                            0,
		"0s a#1 died":                               0,
		"0s a#1 failed":                             5 * time.Minute,
		"0s a#1 unhealthy, 1s b#1 moved":            5 * time.Minute,
		"0s a#1 failed, 5m b#1 moved":               0,
		"0s a#1 failed, 5m b#1 moved, 6m c#1 moved": 0,
		"0s a#1 failed, 1s b#1 stopped":             0,
		"0s a#1 failed, 1s b#1 failed":              5 * time.Minute,
		"0s a#1 failed, 20m b#1 unhealthy":          40 * time.Minute,
		"0s a#1 failed, 2h b#1 failed":              5 * time.Minute,
	} {
		if got := Probation(history(t, text)); got != want {
			t.Errorf("after %q: %v, want %v", text, got, want)
		}
	}
}

// The node a#9 has started ten minutes after the epoch.
func TestInheritedDemotion(t *testing.T) {
	const none = 0
	for text, want := range map[string]time.Duration{
		"9m a#1 failed":    19 * time.Minute,
		"9m a#1 unhealthy": 19 * time.Minute,
		"9m a#1 stopped":   none,
		"9m b#1 failed":    none,
		"9m a#9 failed":    none, // its singleton knows
		"11m a#1 failed":   none, // a neighbour on its host, not a predecessor

		"5m a#1 failed, 7m b#1 moved, 9m a#2 failed": 19 * time.Minute,
		"8m59s b#1 moved, 9m a#1 finished":           none,

		"9m a#1 died":                            none,
		"8m b#1 died, 9m a#1 died":               none,
		"7m a#1 died, 8m b#1 moved, 9m a#2 died": 19 * time.Minute,

		"7m b#1 moved, 8m a#1 died, 9m a#1 died, 9m1s a#1 stopped": none, // two outages
	} {
		until := InheritedDemotion(highlander.Placement{Priority: 1, PreemptAfter: time.Second}, "a#9", epoch.Add(10*time.Minute), history(t, text))
		if want == none && !until.IsZero() || want != none && !until.Equal(epoch.Add(want)) {
			t.Errorf("after %q: until %v, want %v after the epoch", text, until, want)
		}
	}

	if until := InheritedDemotion(highlander.Placement{}, "a#9", epoch, history(t, "0s a#1 failed")); !until.IsZero() {
		t.Errorf("a node without placement goes last until %v", until)
	}
}
