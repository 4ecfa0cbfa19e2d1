package story

import (
	"slices"
	"testing"

	"highlander/internal/ops/problems"
)

func TestStatusFollowsTheCopiesOfACrontab(t *testing.T) {
	s := Story{
		Program:  Program{Crontab: &Crontab{Lines: []Line{{ID: "line", Every: 30 * second, Takes: second, Only: oldVersion}}}},
		Replicas: replicasOn("a", "b"),
		Events: []Event{
			{After: 10 * second, Action: Join{"c", newVersion}}, // neither the holder nor the heir
			{After: 10 * second, Action: Spoil{Replica: 2}},
			{After: 10 * second, Action: Kill{Replica: 2}},
			{After: 40 * second, Action: Spoil{Replica: 0}},
			{After: 10 * second, Action: Reload{Version: newVersion}},
			{After: 10 * second, Action: Reload{Version: oldVersion}},
		},
		Quiet: minute,
	}
	playOn(t, allKinds, s, func(t *testing.T, j *Journal) {
		var got []problems.Kind
		for _, snapshot := range j.Snapshots {
			problem, _ := problems.Assess(snapshot.Report, epoch.Add(snapshot.At)).ProblemOf(crontabName)
			got = append(got, problem.Kind)
		}
		if want := []problems.Kind{"", problems.CopiesDiffer, problems.BadCrontab, "", problems.Stuck, problems.EmptyCrontab, ""}; !slices.Equal(got, want) {
			t.Errorf("the problems are %q, want %q", got, want)
		}
	})
}
