package story

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"highlander"
	"highlander/internal/ops/alarm"
	"highlander/internal/ops/problems"
)

// settling has sound and failing work of each kind, and two faults at once.
func settling() Story {
	fails := Fault{Symptom: Fails, After: second}
	return Story{
		Cluster: Cluster{Kind: InMemory},
		Program: Program{
			Workers: []Worker{
				{ID: "worker"},
				{ID: "crasher", Fault: fails, Backoff: 10 * second},
				{ID: "homeless", Ineligible: hosts},
				{ID: "picky", Fault: Fault{Symptom: Fails, After: second, Hosts: []Host{"a"}}},
			},
			Jobs: []Job{
				{ID: "job", Every: 30 * second, Takes: second},
				{ID: "failing", Fault: fails, Every: 30 * second},
			},
			Crontab:  &Crontab{Lines: []Line{{ID: "line", Every: 30 * second, Takes: second}}},
			Account:  &Account{},
			Messages: true,
		},
		Replicas: replicasOn("a", "b"),
		Events: []Event{
			{After: 10 * second, Action: SetAccount{true}},
			{After: 10 * second, Action: Kill{RestartAfter: second}},
			{Action: Restart{Replica: 1}},
		},
		Quiet:     2 * minute,
		IsTangled: true,
	}
}

func TestSettledRuleFindsPlantedFaults(t *testing.T) {
	t.Parallel()
	dropLastRun := func(id string) func(*Journal) {
		return func(j *Journal) {
			lost := last(filter(j.RunsOf(id), func(r *Run) bool { return r.From < j.Quiet.To-startLimit }))
			j.Runs = filter(j.Runs, func(r *Run) bool { return r != lost })
		}
	}
	// showAs gives an id the status of another id in the last snapshot.
	showAs := func(id, other string) func(*Journal) {
		return func(j *Journal) {
			end := last(j.Snapshots)
			i := slices.IndexFunc(end.IDs, func(s highlander.IDStatus) bool { return s.ID == id })
			end.IDs[i] = end.Status(other)
			end.IDs[i].ID = id
		}
	}
	leaveOpen := func(id string, kind problems.Kind) func(*Journal) {
		return func(j *Journal) {
			m := &Message{At: j.Quiet.To, Process: last(j.Processes)}
			m.ID, m.Kind = id, kind
			j.Messages = append(j.Messages, m)
		}
	}
	callOnlyInterruptions := func(j *Journal) {
		for _, m := range j.Calls {
			m.Kind, m.Text = problems.InterruptedOften, ""
		}
	}

	for _, fault := range []struct {
		id, text string
		plant    func(*Journal)
	}{
		{"worker", "it does not run for", dropLastRun("worker")},
		{"crasher", "it does not run for", func(j *Journal) { j.Runs = filter(j.Runs, func(r *Run) bool { return r.ID != "crasher" }) }},
		{"job", "has not started", dropLastRun("job")},
		{"failing", "has not started", dropLastRun("failing")},
		{"line", "has not started", dropLastRun("line")},
		{accountWorker.ID, "it does not run for", dropLastRun(accountWorker.ID)},
		{accountJob.ID, "after its removal", func(j *Journal) { j.Story.Events[0].Action = SetAccount{false} }},
		{"worker", "it works, but status shows", showAs("worker", "crasher")},
		{"job", "it works, but status shows", showAs("job", "failing")},
		{"crasher", "it does not work, but status shows", showAs("crasher", "worker")},
		{"homeless", "it does not work, but status shows", showAs("homeless", "worker")},
		{"failing", "it does not work, but status shows", showAs("failing", "job")},
		{"job", "it works again", leaveOpen("job", problems.RunFailed)},
		{"failing", "reported again", func(j *Journal) {
			for range 2 {
				leaveOpen("failing", problems.RunFailed)(j)
			}
		}},
		{"worker", "the end of the outage", leaveOpen("worker", alarm.NoAnswer)},
		{"picky", "the end of the outage", leaveOpen("picky", alarm.NoAnswer)},
		{"failing", "--on-failure has not heard", func(j *Journal) { j.Messages = nil }},
		{"crasher", "--notify has not heard", func(j *Journal) { j.Calls = nil }},
		{"crasher", "hides its crash loop", callOnlyInterruptions},
	} {
		t.Run(fault.id+": "+fault.text, func(t *testing.T) {
			j := Play(t, settling())
			if violations := Check(j); len(violations) > 0 {
				t.Fatal(Report(j, violations))
			}

			fault.plant(j)
			violations := Check(j)
			isWanted := func(v Violation) bool {
				return v.Rule == settledRuleNumber && v.ID == fault.id && strings.Contains(v.Text, fault.text)
			}
			if !slices.ContainsFunc(violations, isWanted) {
				t.Errorf("the violations are %v", violations)
			}
		})
	}
}

func TestOnlyTheExactRulesSkipATangledStory(t *testing.T) {
	j := &Journal{Story: Story{IsTangled: true}}
	for i, rule := range Rules {
		if got, want := rule.appliesTo(j), i < lastSafetyRule || i+1 == settledRuleNumber; got != want {
			t.Errorf("the rule %q applies: %v, want %v", rule.Name, got, want)
		}
	}
}

func TestExactStoriesDrawEveryKindOfEventAlone(t *testing.T) {
	kindOf := func(e Event) string {
		request, _ := e.Action.(Request)
		return fmt.Sprintf("%T %s", e.Action, request.Verb)
	}
	isDrawnAlone := map[string]bool{}
	for seed := range uint64(3000) {
		for _, s := range []Story{Draw(seed), DrawEmbedded(seed)} {
			if !s.IsTangled && len(s.Events) > 1 {
				t.Fatalf("the exact rules apply to seed %d, which has %d events", seed, len(s.Events))
			}
			if s.Program.Set != nil { // the exact rules have no model of a set
				continue
			}
			for _, e := range filter(s.Events, Event.standsAlone) {
				isDrawnAlone[kindOf(e)] = isDrawnAlone[kindOf(e)] || !s.IsTangled
			}
		}
	}
	for kind, ok := range isDrawnAlone {
		if !ok {
			t.Errorf("%s is never the only event", kind)
		}
	}
}
