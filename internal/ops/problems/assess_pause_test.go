package problems

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

func TestPausedCrontabIsOneLine(t *testing.T) {
	const (
		ofCrontab = "shop: paused, no tick of its jobs runs until highlander cron resume"
		ofJob     = ": paused, no tick runs until highlander cron resume"
	)
	for name, c := range map[string]struct {
		mark string
		bad  bool
		want []string
	}{
		"paused":                      {mark: cronline.PauseMark, want: []string{ofCrontab, "shop/alone" + ofJob}},
		"paused, with a bad copy":     {mark: cronline.PauseMark, bad: true, want: []string{ofCrontab, "shop/alone" + ofJob, "shop: bad crontab, on b: " + badFileDetail}},
		"0.3 has forgotten the pause": {want: []string{"shop/a" + ofJob, "shop/alone" + ofJob, "shop: no standby, no other node would take over"}},
	} {
		holder := highlander.Holder{Node: "a#1"}
		report := highlander.Report{
			Members: []highlander.Member{{Node: "b#1", Hint: hooks.Hint{Crontab: &hooks.CrontabCopy{Name: "shop", Jobs: 2, Bad: c.bad}}.String()}},
			IDs:     []highlander.IDStatus{{ID: "shop", Holder: holder, Checkpoint: []byte(cronline.Header + c.mark)}},
		}
		for _, id := range []string{"shop/a", "shop/alone"} {
			key := sha256.Sum256([]byte(id))
			report.IDs[0].Checkpoint = append(report.IDs[0].Checkpoint, key[:4]...)
			state := fmt.Sprintf(`{"cron":1,"last":"2020-01-01T00:00:00Z","origin":{"crontab":"shop"},"paused":true,"by_crontab":%t}`, id == "shop/a")
			report.IDs = append(report.IDs, highlander.IDStatus{ID: id, Holder: holder, Checkpoint: []byte(state)})
		}

		assessment := Assess(report, night)
		var got []string
		for _, p := range assessment.Problems {
			got = append(got, p.String())
		}
		if p, _ := assessment.ProblemOf("shop/a"); !slices.Equal(got, c.want) || p.Kind != Paused || assessment.Severity() != Warning {
			t.Errorf("%s: the job is %q, and the problems are\n%q, want\n%q", name, p.Kind, got, c.want)
		}
	}
}
