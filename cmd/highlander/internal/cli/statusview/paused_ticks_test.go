package statusview

import (
	"regexp"
	"testing"
	"time"

	"highlander"
)

func TestTicksOfAPauseAreNamed(t *testing.T) {
	now := time.Date(2027, 3, 3, 12, 0, 0, 0, time.UTC)
	list := func(state string) JobList {
		checkpoint := `{"cron":1,"schedule":"0 2 * * *","zone":"Europe/Berlin",` + state + `}`
		id := highlander.IDStatus{ID: "backup", Holder: highlander.Holder{Node: "a#1"}, Checkpoint: []byte(checkpoint)}
		return NewJobList(highlander.Report{IDs: []highlander.IDStatus{id}}, nil, now)
	}
	paused := list(`"last":"2027-03-01T01:00:00Z","paused":true`)
	resumed := list(`"last":"2027-03-03T01:00:00Z","paused_ticks":{"t":1803949200000,"u":1804035600000,"c":2}`)

	for _, l := range []JobList{paused, resumed} {
		if text := l.Text(); !regexp.MustCompile(`2027-03-02T02:00:00\+01:00 +paused .* 2 ticks`).MatchString(text) {
			t.Errorf("the list is\n%s", text)
		}
	}
	want := "backup did not run 2 ticks from 2027-03-02T02:00:00+01:00 to 2027-03-03T02:00:00+01:00\n" +
		"    to run the tick: highlander cron trigger --tick 2027-03-03T01:00:00Z backup\n"
	if got := PausedTicksText(paused, resumed); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	if got := PausedTicksText(resumed, resumed); got != "" {
		t.Errorf("a second resume prints %s", got)
	}
}
