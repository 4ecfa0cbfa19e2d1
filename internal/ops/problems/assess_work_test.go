package problems

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/hooks"
)

func TestTwoKindsOfWorkUnderOneIDAreAnErrorAfterADeploysTime(t *testing.T) {
	node := func(name string, work Work, id string, age time.Duration) highlander.Member {
		hint := hooks.Hint{Work: hooks.Work{Kind: string(work), IDSum: hooks.IDSum(id)}}
		return highlander.Member{Node: name, Since: night.Add(-age), Hint: hint.String()}
	}
	silent := node("c#1", Crontab, "shop", time.Hour)
	silent.SilentSince = night
	both := "shop: id is shared since " + Time(night.Add(-hooks.DeployTime)) + ", by crontab (b, c) and serve (a); only one runs, so give each its own --id"
	onOneHost := "shop: id is shared since " + Time(night.Add(-hostDeployTime)) + ", by crontab (a) and serve (a); only one runs, so give each its own --id"

	for name, test := range map[string]struct {
		others []highlander.Member
		want   string
	}{
		"two kinds":            {[]highlander.Member{node("b#1", Crontab, "shop", 0), node("c#1", Crontab, "shop", hooks.DeployTime)}, both},
		"on one host":          {[]highlander.Member{node("a#2", Crontab, "shop", hostDeployTime)}, onOneHost},
		"a deploy on one host": {others: []highlander.Member{node("a#2", Crontab, "shop", hostDeployTime-time.Second)}},
		"one kind":             {others: []highlander.Member{node("b#1", Worker, "shop", time.Hour)}},
		"two ids":              {others: []highlander.Member{node("b#1", Crontab, "billing", time.Hour)}},
		"a rolling deploy":     {others: []highlander.Member{node("b#1", Crontab, "shop", hooks.DeployTime-time.Second)}},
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

// The second program starts last, so none of its nodes is next for the id. It has more ids than a hint could list.
func TestTwoProgramsUnderOneIDAreAWarningAfterADeploysTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, quiet := highlandertest.New(), highlander.WithLogger(slog.New(slog.DiscardHandler))
		serve := func(ctx context.Context, name, program string, ids ...string) {
			node := cluster.Node(name)
			hooks.NodeOf(node).SimulatedProgram = program
			for _, id := range ids {
				go func() {
					_ = highlander.Serve(ctx, node, id, func(ctx context.Context) error { <-ctx.Done(); return nil }, quiet)
				}()
			}
			synctest.Wait()
		}
		expectAfter := func(d time.Duration, want string) {
			t.Helper()
			synctest.Sleep(d)
			report, err := cluster.Node("operator").Inspect(t.Context())
			var got string
			for _, p := range Assess(report, time.Now()).Problems {
				got += string(p.Severity) + " " + p.String()
			}
			if err != nil || got != want {
				t.Errorf("the problems are %q, with the error %v; want %q", got, err, want)
			}
		}

		ids := []string{"mailer"}
		for i := range 100 {
			ids = append(ids, fmt.Sprint("invoice-", i))
		}
		serve(t.Context(), "a", "example.com/shop", "mailer")
		serve(t.Context(), "b", "example.com/shop", "mailer")
		serve(t.Context(), "c", "example.com/billing", ids[1:]...)
		serve(t.Context(), "d", "example.com/billing", ids[1:]...)
		expectAfter(time.Hour, "")

		ctx, stop := context.WithCancel(t.Context())
		serve(ctx, "e", "example.com/billing", ids...)
		expectAfter(hooks.DeployTime-time.Second, "")
		expectAfter(time.Second, "warning mailer: two programs, example.com/billing (e) and example.com/shop (a) use this id; only one runs, so give each its own id")
		stop()
		expectAfter(time.Second, "")
	})
}
