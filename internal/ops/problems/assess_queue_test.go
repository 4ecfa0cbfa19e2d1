package problems

import (
	"testing"

	"highlander"
)

func TestJobThatIsQueuedForAMinuteNamesTheRunsInItsWay(t *testing.T) {
	other := func(id, holder, fields string) highlander.IDStatus {
		status := job(fields + `,"next":"@60"`)
		status.ID, status.Holder.Node = id, holder
		return status
	}
	const shop = `"origin":{"crontab":"shop"},`
	others := []highlander.IDStatus{
		other("export", "a#1", shop+`"run":{"t":@-20,"a":1}`),
		other("draining", "b#1", shop+`"run":{"t":@-30,"a":1}`),
		other("idle", "a#1", shop+resultsOf("r")),
		other("daemon", "a#1", shop+`"schedule":"@reboot","run":{"t":@-40,"a":1}`),
		other("foreign", "a#2", `"run":{"t":@-40,"a":1}`),
	}
	const (
		warning = "queued too long since 2027-03-01 "
		behind  = "behind draining (running since 2027-03-01 02:42:00 UTC), export (running since 2027-03-01 02:52:00 UTC)"
		remedy  = "; end a run with highlander cron stop, set a --timeout, or raise --max-runs"
		missed  = `,"results":[{"t":@-5,"c":5,"o":"missed","e":"it was queued"}]`
	)

	for name, c := range map[string]struct {
		state   string
		heldFor int // minutes
		want    string
	}{
		"a minute":           {`"queued":@-1,"next":"@-1"`, 9, warning + "03:11:00 UTC, " + behind + remedy},
		"a moment":           {`"queued":@0,"next":"@0"`, 9, ""},
		"after an outage":    {`"queued":@-60,"next":"@-60"`, 0, ""},
		"a trigger":          {`"run":{"t":@-2,"m":true,"o":"interrupted"},"next":"@60"`, 9, warning + "03:10:00 UTC, " + behind + remedy},
		"a retry":            {`"retry":@-2,"run":{"t":@-3,"a":1,"o":"failed"}`, 9, warning + "03:10:00 UTC, " + behind + remedy},
		"a tick that missed": {`"queued":@0,"next":"@0"` + missed, 9, "last tick missed since 2027-03-01 03:07:00 UTC, it was queued; the next tick waits " + behind + remedy},
		"behind its own run": {
			`"queued":@0,"next":"@0","run":{"t":@-6,"a":1}` + missed, 9,
			warning + "03:07:00 UTC, " + behind + ", x (running since 2027-03-01 03:06:00 UTC)" + remedy,
		},
		"a run since it missed": {`"queued":@0,"next":"@0","run":{"t":@0,"a":1}` + missed, 9, ""},
	} {
		id := job(shop + c.state)
		id.Holder.Since = minute(-c.heldFor)
		if p, _ := Assess(highlander.Report{IDs: append(others, id)}, night).ProblemOf("x"); p.Text() != c.want {
			t.Errorf("%s:\ngot  %q\nwant %q", name, p.Text(), c.want)
		}
	}

	alone := job(`"queued":@-1,"next":"@-1"`)
	alone.Holder.Since = minute(-9)
	expectLines(t, problems([]highlander.IDStatus{alone}), Problem.Text, warning+"03:11:00 UTC, on a; see the log of that node")
}
