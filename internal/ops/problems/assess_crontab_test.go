package problems

import (
	"slices"
	"testing"

	"highlander"
	"highlander/internal/hooks"
)

func TestCopiesOfACrontab(t *testing.T) {
	type members = []highlander.Member
	on := func(node string, c hooks.CrontabCopy) highlander.Member {
		return highlander.Member{Node: node, Hint: hooks.Hint{Crontab: &c}.String()}
	}
	bad := func(c hooks.CrontabCopy) hooks.CrontabCopy {
		c.Bad = true
		return c
	}
	stale := func(c hooks.CrontabCopy) hooks.CrontabCopy {
		c.Stale = true
		return c
	}
	old, edited := hooks.CrontabCopy{Name: "shop", Jobs: 2, Digest: "aa"}, hooks.CrontabCopy{Name: "shop", Jobs: 1, Digest: "bb"}
	empty, unnamed := hooks.CrontabCopy{Name: "shop", Digest: "00"}, hooks.CrontabCopy{Jobs: 1, Digest: "cc"}
	silent := on("c#1", bad(edited))
	silent.SilentSince = night

	for name, c := range map[string]struct {
		members members // b holds the name
		failure *highlander.Failure
		want    []string
	}{
		"alike":           {members: members{on("a#1", old), on("b#1", old)}},
		"another crontab": {members: members{on("a#1", hooks.CrontabCopy{Name: "mail", Jobs: 1}), on("b#1", old), on("c#1", unnamed)}},
		"without a hint":  {members: members{{Node: "a#1"}, on("b#1", old)}},
		"unknown hint":    {members: members{{Node: "a#1", Hint: "jobs=0&%"}, on("b#1", old)}},
		"silent node":     {members: members{on("b#1", old), silent}},
		"one host edited": {members: members{on("a#1", old), on("b#1", edited), on("c#1", old)}, want: []string{
			"shop: copies differ, active copy bb (1 job) on b; copy aa (2 jobs) on a, c",
		}},
		"holder without a hint": {members: members{on("a#1", old), {Node: "b#1"}, on("c#1", edited)}, want: []string{
			"shop: copies differ, copy aa (2 jobs) on a; copy bb (1 job) on c",
		}},
		"bad standby": {members: members{on("b#1", old), on("c#1", bad(old))}, want: []string{
			"shop: bad crontab, on c: " + badFileDetail,
		}},
		"standby that has missed an edit": {members: members{on("b#1", edited), on("c#1", bad(old))}, want: []string{
			"shop: bad crontab, on c: " + badFileDetail + "; active copy bb (1 job) on b; copy aa (2 jobs) on c",
		}},
		"stale mount": {members: members{on("b#1", stale(old)), on("c#1", old)}, want: []string{
			"shop: stale crontab, on b: " + staleFileDetail,
		}},
		"stale mount without a name": {members: members{on("a#1", stale(unnamed))}, want: []string{
			"a: stale crontab, " + staleFileDetail,
		}},
		"unread file": {members: members{on("b#1", old), on("c#1", hooks.CrontabCopy{Name: "shop", Jobs: 1, Digest: "bb", Unread: "a.conf"})}, want: []string{
			`shop: unread crontab, on c: the jobs in "a.conf" do not run; end its name with .cron, or with .disabled; active copy aa (2 jobs) on b; copy bb (1 job) on c`,
		}},
		"cron on a standby": {members: members{on("b#1", old), on("c#1", hooks.CrontabCopy{Name: "shop", Jobs: 2, Digest: "aa", Bad: true, InCron: "/etc/cron.d/shop"})}, want: []string{
			"shop: cron runs it too, on c: remove its jobs from /etc/cron.d/shop",
		}},
		"bad holder": {members: members{on("b#1", bad(old))}, failure: &highlander.Failure{Node: "b#1", Stuck: true, Error: "line 2"}, want: []string{
			"shop: stuck, on b: line 2",
		}},
		"emptied everywhere": {members: members{on("a#1", empty), on("b#1", empty)}, want: []string{
			"shop: empty crontab, on b: no job runs",
		}},
		"emptied on the holder": {members: members{on("a#1", old), on("b#1", empty)}, want: []string{
			"shop: empty crontab, on b: no job runs; active copy 00 (0 jobs) on b; copy aa (2 jobs) on a",
		}},
		"emptied on a standby": {members: members{on("a#1", empty), on("b#1", old)}, want: []string{
			"shop: copies differ, active copy aa (2 jobs) on b; copy 00 (0 jobs) on a",
		}},
		"without a name": {members: members{on("a#1", bad(unnamed)), on("c#1", bad(unnamed)), on("d#1", hooks.CrontabCopy{})}, want: []string{
			"a, c: bad crontab, " + badFileDetail,
			"d: empty crontab, no job runs there",
		}},
	} {
		id := highlander.IDStatus{ID: "shop", State: highlander.IDRunning, Holder: highlander.Holder{Node: "b#1", Next: "a#1"}, Failure: c.failure}
		assessment := Assess(highlander.Report{IDs: []highlander.IDStatus{id}, Members: c.members}, night)

		var got []string
		for _, p := range assessment.CrontabProblems(nil) {
			got = append(got, p.String())
			if !slices.Contains(assessment.Problems, p) || (p.Severity == Error) != (c.failure != nil || p.Kind == InCron) {
				t.Errorf("%s: %+v has the wrong severity, or is not among %+v", name, p, assessment.Problems)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the problems are %q, want %q", name, got, c.want)
		}
		if others := assessment.CrontabProblems([]string{"mail"}); len(others) > 0 {
			t.Errorf("%s: another crontab has the problems %v", name, others)
		}
	}
}
