package problems

import (
	"testing"

	"highlander"
)

func TestHeadlineSaysWhatAnErrorMeansForTheWork(t *testing.T) {
	stuck := func(id, checkpoint string) highlander.IDStatus {
		status := running(id, "a#1", "b#1")
		status.Checkpoint, status.Failure = []byte(checkpoint), &highlander.Failure{Node: "a#1", Stuck: true}
		return status
	}
	typo := func(id string) highlander.IDStatus { return stuck(id, "crontab 1\n") }
	failed := job(`"results":[{"t":@-1,"o":"failed","n":"b#1","a":1}]`)
	restarted := running("relay", "a#1", "b#1")
	restarted.Failures = 3
	silent := []highlander.Member{{Node: "c#1", SilentSince: night}}

	const notReloaded = "A crontab was not reloaded, and its previous version is still in use"
	for want, ids := range map[string][]highlander.IDStatus{
		notReloaded + " (shop: stuck).":                            {typo("shop")},
		notReloaded + " (4 ids: stuck).":                           {typo("a"), typo("b"), typo("c"), typo("d")},
		"Work is not being done (4 ids: stuck).":                   {typo("a"), typo("b"), stuck("mailer", ""), typo("d")},
		"Work is not being done (x: last run failed, and 1 more).": {typo("shop"), failed},
		"Work is not being done (mailer: stuck).":                  {stuck("mailer", "")},
		"Work keeps failing (relay: crash loop).":                  {restarted},
		"Work may have stopped (mailer: holder silent).":           {running("mailer", "c#1", "b#1")},
	} {
		if a := Assess(highlander.Report{IDs: ids, Members: silent}, night); a.Severity() != Error || a.Headline() != want {
			t.Errorf("got %s: %s, want error: %s", a.Severity(), a.Headline(), want)
		}
	}
}

func TestHeadlineOfAHostThatIsCutOffSaysJustThat(t *testing.T) {
	report := highlander.Report{
		IDs:     []highlander.IDStatus{{ID: "mailer", State: highlander.IDVacant}},
		Members: []highlander.Member{{Node: "c#1", Hint: "hosts=1&quorum=2"}},
	}
	const stopped = "Work is not being done (mailer: no holder)."
	if got := Assess(report, night).Headline(); got != stopped {
		t.Errorf("after the other hosts have shut down: got %q, want %q", got, stopped)
	}

	report.Missing = []highlander.Member{{Node: "a#1", SilentSince: night}, {Node: "b#1", SilentSince: night}}
	const cutOff = "Nothing runs on c, which cannot see the rest of the cluster; the work may be running there."
	if a := Assess(report, night); a.Headline() != cutOff || a.Severity() != Error {
		t.Errorf("got %s: %s, want error: %s", a.Severity(), a.Headline(), cutOff)
	}
}
