package problems

import (
	"testing"
	"time"

	"highlander"
)

func TestOverlapIsAWarningAndStaysInTheNews(t *testing.T) {
	end := ended(0, "a#1", highlander.ReasonDied)
	end.OverlapSince = night.Add(-42300 * time.Millisecond)
	report := highlander.Report{IDs: []highlander.IDStatus{running("mailer", "b#1", "a#1", end)}}

	expectLines(t, Assess(report, night).Problems, Problem.String, "mailer: ran twice at 2027-03-01 03:11:17 UTC, on a and b for 42s")
	expectLines(t, Assess(report, night.Add(overlapShownFor)).Problems, Problem.String)
	expectLines(t, NewsOf(report.IDs), func(item Item) string { return item.Text }, "mailer ran on both a#1 and b#1 for 42s; a#1 has stopped")
}

func TestOverlapStaysAWarningAfterAMove(t *testing.T) {
	end := ended(0, "a#1", highlander.ReasonDied)
	end.OverlapSince = night.Add(-42 * time.Second)
	id := running("mailer", "c#1", "a#1", ended(0, "b#1", highlander.ReasonMoved), end)
	expectLines(t, Assess(highlander.Report{IDs: []highlander.IDStatus{id}}, night).Problems, Problem.String,
		"mailer: ran twice at 2027-03-01 03:11:18 UTC, on a and b for 42s")
}

func TestJobWithTwoHoldersIsNotSaidToHaveRunTwice(t *testing.T) {
	end := ended(0, "a#1", highlander.ReasonDied)
	end.OverlapSince = night.Add(-42 * time.Second)
	id := running("backup", "b#1", "a#1", end)
	id.Checkpoint = job(`"schedule":"@daily"`).Checkpoint
	report := highlander.Report{IDs: []highlander.IDStatus{id}}

	expectLines(t, Assess(report, night).Problems, Problem.String, "backup: held twice at 2027-03-01 03:11:18 UTC, on a and b for 42s")
	expectLines(t, NewsOf(report.IDs), func(item Item) string { return item.Text }, "both a#1 and b#1 held backup for 42s; a#1 has stopped")
}

func TestClusterWithoutIDsGivesTheCauseOfItsPause(t *testing.T) {
	report := highlander.Report{Pause: highlander.Pause{Cause: "a waits for other nodes"}}
	if got := Assess(report, night).Headline(); got != "Nothing runs, as a waits for other nodes." {
		t.Errorf("the headline is %q", got)
	}
}
