package story

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// returningAccount is deleted, and created again after several ticks.
var returningAccount = Story{
	Cluster:  Cluster{Kind: InMemory, Latency: 5 * ms},
	Program:  Program{Account: &Account{Together: true}},
	Replicas: replicasOn("a", "b", "c"),
	Events: []Event{
		{After: 5 * second, Action: SetAccount{true}},
		{After: 27 * second, Action: SetAccount{false}},
		{After: 60 * second, Action: SetAccount{true}},
	},
	Quiet: 30 * second,
}

func TestAccountThatReturnsBeginsWithItsNextTick(t *testing.T) {
	playOn(t, allKinds, returningAccount, func(t *testing.T, j *Journal) {
		var ticks []time.Duration
		for _, r := range j.RunsOf(accountJob.ID) {
			ticks = append(ticks, r.Tick)
		}
		if want := []time.Duration{15 * second, 30 * second, 105 * second, 120 * second}; !slices.Equal(ticks, want) {
			t.Errorf("the ticks are %v, want %v", ticks, want)
		}
	})
}

func TestJobOfAnAccountReturnsWithoutItsFailure(t *testing.T) {
	s := returningAccount
	s.Program.Account = &Account{Together: true, JobFails: true}
	s.Quiet = 3 * second // the story ends before the next tick
	playOn(t, allKinds, s, func(t *testing.T, j *Journal) {
		before, after := j.Snapshots[1].Status(accountJob.ID), last(j.Snapshots).Status(accountJob.ID)
		if before.Failure == nil || after.Holder.Node == "" {
			t.Fatalf("the job has not failed and returned: %+v, %+v", before, after)
		}
		j.Snapshots[len(j.Snapshots)-1].IDs = j.Snapshots[1].IDs
		if found := fmt.Sprint(Check(j)); !strings.Contains(found, "returned with its failure") {
			t.Errorf("with the old status, the rules find %s", found)
		}
	})
}

func TestRulesFindAnAccountThatIsOutOfStep(t *testing.T) {
	for want, spoil := range map[string]func(*Journal){
		"does not run":           func(j *Journal) { j.Runs = j.RunsOf(accountJob.ID) },
		"has not run this tick":  func(j *Journal) { j.Runs = j.RunsOf(accountWorker.ID) },
		"runs after its removal": func(j *Journal) { j.RunsOf(accountWorker.ID)[0].To = minute },
		"from before its return": func(j *Journal) { j.RunsOf(accountJob.ID)[2].Tick = 90 * second },
		"still listed":           func(j *Journal) { j.Snapshots[2].IDs = j.Snapshots[1].IDs },
	} {
		j := Play(t, returningAccount)
		if spoil(j); !strings.Contains(fmt.Sprint(Check(j)), want) {
			t.Errorf("the rules find %v, want %q", Check(j), want)
		}
	}
}
