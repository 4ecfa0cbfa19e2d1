package problems

import (
	"testing"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

func TestTwoKindsOfWorkUnderOneIDAreAnErrorAfterADeploysTime(t *testing.T) {
	node := func(name string, work Work, id string, age time.Duration) highlander.Member {
		hint := hooks.Hint{Work: hooks.Work{Kind: string(work), IDSum: hooks.IDSum(id)}}
		return highlander.Member{Node: name, Since: night.Add(-age), Hint: hint.String()}
	}
	silent := node("c#1", Crontab, "shop", time.Hour)
	silent.SilentSince = night
	both := "shop: id is shared since " + Time(night.Add(-deployTime)) + ", by crontab (b, c) and serve (a); only one runs, so give each its own --id"
	onOneHost := "shop: id is shared since " + Time(night.Add(-hostDeployTime)) + ", by crontab (a) and serve (a); only one runs, so give each its own --id"

	for name, test := range map[string]struct {
		others []highlander.Member
		want   string
	}{
		"two kinds":            {[]highlander.Member{node("b#1", Crontab, "shop", 0), node("c#1", Crontab, "shop", deployTime)}, both},
		"on one host":          {[]highlander.Member{node("a#2", Crontab, "shop", hostDeployTime)}, onOneHost},
		"a deploy on one host": {others: []highlander.Member{node("a#2", Crontab, "shop", hostDeployTime-time.Second)}},
		"one kind":             {others: []highlander.Member{node("b#1", Worker, "shop", time.Hour)}},
		"two ids":              {others: []highlander.Member{node("b#1", Crontab, "billing", time.Hour)}},
		"a rolling deploy":     {others: []highlander.Member{node("b#1", Crontab, "shop", deployTime-time.Second)}},
		"a silent node":        {others: []highlander.Member{silent}},
		"a node with no hint":  {others: []highlander.Member{{Node: "b#1", Since: night.Add(-time.Hour)}}},
	} {
		report := highlander.Report{
			Members: append(test.others, node("a#1", Worker, "shop", time.Hour)),
			IDs:     []highlander.IDStatus{{ID: "shop", State: highlander.IDRunning, Holder: highlander.Holder{Node: "a#1", Next: "b#1"}}},
		}
		var got string
		if p, _ := Assess(report, night).ProblemOf("shop"); p.Severity == Error {
			got = p.String()
		}
		if got != test.want {
			t.Errorf("%s: the error is %q, want %q", name, got, test.want)
		}
	}
}
