package problems

import (
	"slices"
	"testing"
	"time"

	"highlander"
)

func TestStateOfTheClusterExplainsItsIDs(t *testing.T) {
	since, until := night.Add(-5*time.Second), night.Add(time.Minute)
	held := highlander.IDStatus{ID: "mailer", State: highlander.IDRunning, Holder: highlander.Holder{Node: "a#1", Next: "b#1"}}
	finished := highlander.IDStatus{ID: "mailer", State: highlander.IDFinished, Holder: held.Holder}
	vacant := highlander.IDStatus{ID: "mailer", State: highlander.IDVacant, History: []highlander.LeaseEnd{{Time: since, Node: "a#1", Reason: highlander.ReasonDied}}}
	line, folderWait := vacant, highlander.Pause{Cause: "jobs wait", CheckpointsOnly: true}
	line.Checkpoint = job(`"origin":{"crontab":"shop"}`).Checkpoint
	a, b := highlander.Member{Node: "a#1", SilentSince: since}, highlander.Member{Node: "b#1", SilentSince: since}
	riding := highlander.Member{Node: "c#1", SilentSince: since, RidesOutUntil: until}

	for name, c := range map[string]struct {
		id       highlander.IDStatus
		members  []highlander.Member
		missing  []highlander.Member
		pause    highlander.Pause
		severity Severity
		want     []string
	}{
		"silent holder": {id: held, members: []highlander.Member{a, b}, severity: Error, want: []string{
			"mailer: holder silent since " + Time(since) + ", on a",
			"a, b: unreachable since " + Time(since),
		}},
		"nodes that went silent apart": {id: held, members: []highlander.Member{b, {Node: "c#1", SilentSince: since.Add(-time.Minute)}}, severity: Warning, want: []string{
			"b, c: unreachable",
		}},
		"host with two nodes": {id: finished, members: []highlander.Member{a, {Node: "a#2", SilentSince: since}}, severity: Warning, want: []string{
			"a: unreachable since " + Time(since),
		}},
		"server that silences all nodes": {id: held, members: []highlander.Member{a, b}, pause: highlander.Pause{Cause: "the server refuses writes"}, severity: Error, want: []string{
			"mailer: holder silent since " + Time(since) + ", on a: the server refuses writes",
			"cluster: new work paused, as the server refuses writes",
		}},
		"silent holder of a finished id": {id: finished, members: []highlander.Member{a}, severity: Warning, want: []string{
			"a: unreachable since " + Time(since),
		}},
		"riding out": {id: held, members: []highlander.Member{{Node: "a#1"}}, missing: []highlander.Member{riding}, severity: Warning, want: []string{
			"c: riding out since " + Time(since) + ", if it is alive, what ran there goes on until " + Time(until) + " at most",
		}},
		"pause beside a holder": {id: held, pause: highlander.Pause{Cause: "b has not answered", Until: until}, severity: Warning, want: []string{
			"cluster: new work paused, until " + Time(until) + " at most, as b has not answered",
		}},
		"wait for checkpoints without a holder": {id: vacant, pause: folderWait, severity: Error, want: []string{
			"mailer: no holder since " + Time(since) + ", last on a, which died, froze or was cut off",
			"cluster: new work paused, as jobs wait",
		}},
		"wait for the checkpoint of a crontab": {id: line, pause: folderWait, severity: Error, want: []string{
			"mailer: no holder since " + Time(since) + ", as jobs wait",
			"cluster: new work paused, as jobs wait",
		}},
		"pause without a holder": {id: vacant, pause: highlander.Pause{Cause: "the server refuses writes"}, severity: Error, want: []string{
			"mailer: no holder since " + Time(since) + ", as the server refuses writes",
			"cluster: new work paused, as the server refuses writes",
		}},
	} {
		assessment := Assess(highlander.Report{IDs: []highlander.IDStatus{c.id}, Members: c.members, Missing: c.missing, Pause: c.pause}, night)
		var got []string
		for _, p := range assessment.Problems {
			got = append(got, p.String())
		}
		if !slices.Equal(got, c.want) || assessment.Severity() != c.severity {
			t.Errorf("%s: %s, with %q; want %s, with %q", name, assessment.Severity(), got, c.severity, c.want)
		}
	}
}

func TestIDIsNotOfferedToBeForgottenWhileItsNodeReturnsFromAnOutage(t *testing.T) {
	id := highlander.IDStatus{ID: "x", State: highlander.IDVacant, History: []highlander.LeaseEnd{ended(-1, "a#1", "disconnected")}}
	for member, want := range map[string]string{"a#1": "", "a#2": "highlander forget x"} {
		p, _ := Assess(highlander.Report{Members: []highlander.Member{{Node: member}}, IDs: []highlander.IDStatus{id}}, night).ProblemOf("x")
		if got := p.ForgetCommand(); got != want {
			t.Errorf("with the node %s, the command is %q, want %q", member, got, want)
		}
	}
}
