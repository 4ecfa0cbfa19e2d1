package story

import "testing"

// editedCrontab is rolled out, rolled back, reloaded and killed.
var editedCrontab = Story{
	Cluster: Cluster{Kind: InMemory},
	Program: Program{Crontab: &Crontab{Lines: []Line{
		{Job: Job{Child: Child{ID: "edited"}, Every: 30 * second, Takes: second}, Edited: true},
		{Job: Job{Child: Child{ID: "added"}, Every: minute, Takes: second}, Only: newVersion},
	}}},
	Replicas: replicasOn("a", "b", "c"),
	Events: []Event{
		{After: 40 * second, Action: Deploy{Version: newVersion, Replicas: 3, Surge: true, MinReady: 25 * second}},
		{After: 40 * second, Action: Deploy{Version: oldVersion, Replicas: 3, MinReady: 25 * second}},
		{After: 40 * second, Action: Reload{Version: newVersion, Apart: 3 * second}},
		{Aim: Aim{Every: 30 * second, Offset: -2 * second}, Action: Kill{Replica: 0, RestartAfter: second}},
	},
	Quiet: minute,
}

func TestEditedLineStartsEachTickOnce(t *testing.T) {
	playOn(t, allKinds, editedCrontab, func(t *testing.T, j *Journal) {
		if got, want := len(j.RunsOf("edited")), int(j.Quiet.To/(30*second)); got != want {
			t.Errorf("%d of %d ticks have started", got, want)
		}
	})
}
