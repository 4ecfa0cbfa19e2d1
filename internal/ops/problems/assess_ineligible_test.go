package problems

import (
	"crypto/sha256"
	"testing"

	"highlander"
	"highlander/internal/crontab/cronline"
)

func TestFailedCheckOfACrontabsHolderIsItsOnlyProblem(t *testing.T) {
	holder, key := highlander.Holder{Node: "a#1", Next: "b#1"}, sha256.Sum256([]byte("shop/sync"))
	overdue := `{"cron":1,"last":"2020-01-01T00:00:00Z","next":"2020-01-02T00:00:00Z","origin":{"crontab":"shop"}}`
	report := highlander.Report{
		Members: []highlander.Member{{Node: "a#1", Hint: "ineligible=no+mount%0Ashop"}},
		IDs: []highlander.IDStatus{
			{ID: "shop", Holder: holder, Checkpoint: append([]byte(cronline.Header), key[:4]...)},
			{ID: "shop/sync", Holder: holder, Checkpoint: []byte(overdue)},
		},
	}
	const want = "shop: stuck, on a, which starts no runs and is to hand over, as the eligibility check fails on a: no mount"
	if got := Assess(report, night).Problems; len(got) != 1 || got[0].String() != want || got[0].isFailedReload {
		t.Errorf("the problems are %q, want %q", got, want)
	}

	report.IDs = []highlander.IDStatus{{ID: "shop", Holder: holder, Checkpoint: []byte(cronline.Header + cronline.PauseMark)}}
	if got := Assess(report, night).Problems; len(got) != 1 || got[0].Kind != Paused {
		t.Errorf("during a pause, the problems are %q", got)
	}
}

func TestRunHangsOnlyIfAFailedCheckHasLeftItBehind(t *testing.T) {
	const waiting = `"next":"@-61","run":{"t":@-70,"n":"a#1","a":1}`
	const hang = "run hangs since 2027-03-01 02:02:00 UTC, on a; later ticks wait for it"
	crontab := func(node string, since int, history ...highlander.LeaseEnd) highlander.IDStatus {
		name, key := running("shop", node, "c#1", history...), sha256.Sum256([]byte("x"))
		name.Holder.Since, name.Checkpoint = minute(since), append([]byte(cronline.Header), key[:4]...)
		return name
	}
	moved := crontab("b#1", -65, ended(-65, "a#1", "ineligible"))
	paused := moved
	paused.Checkpoint = append([]byte(cronline.Header+cronline.PauseMark), moved.Checkpoint[len(cronline.Header):]...)

	for what, test := range map[string]struct {
		name         highlander.IDStatus
		fields, want string
	}{
		"a failed check":         {moved, waiting, hang},
		"the crontab is back":    {crontab("a#1", -5, ended(-5, "b#1", "stopped"), ended(-65, "a#1", "ineligible")), waiting, hang},
		"a later move by hand":   {crontab("b#1", -5, ended(-5, "a#1", "moved"), ended(-9, "b#1", "moved"), ended(-65, "a#1", "ineligible")), waiting, hang},
		"less than an hour":      {moved, `"next":"@-59","run":{"t":@-70,"n":"a#1","a":1}`, ""},
		"no further tick":        {moved, `"run":{"t":@-70,"n":"a#1","a":1}`, ""},
		"a paused crontab":       {paused, waiting, ""},
		"a deploy with a drain":  {crontab("b#1", -65, ended(-65, "a#1", "stopped"), ended(-100, "a#1", "ineligible")), waiting, ""},
		"the crontab has stayed": {crontab("a#1", -90), waiting, ""},
		"no named crontab":       {running("other", "b#1", "a#1"), waiting, ""},
	} {
		line := job(test.fields + `,"origin":{"crontab":"shop"}`)
		line.Holder.Since = minute(-90)
		got := ""
		if p, found := Assess(highlander.Report{IDs: []highlander.IDStatus{test.name, line}}, night).ProblemOf("x"); found {
			got = p.Text()
		}
		if got != test.want {
			t.Errorf("%s: the problem is %q, want %q", what, got, test.want)
		}
	}
}
