package story

import (
	"slices"
	"strings"
	"testing"
	"time"

	"highlander/cron"
	"highlander/internal/test/suite"
)

var onlyEmbedded = []Kind{Embedded}

// holderIsCutOff has two processes on each machine, so the holder's side has as many as the quorum.
var holderIsCutOff = Story{
	Program:  Program{Workers: []Worker{{ID: "worker", StopTime: 4 * second, Checkpoint: true}}},
	Replicas: replicasOn("a"),
	Events: []Event{
		{After: 6 * second, Action: Join{"b", oldVersion}},
		{After: 2 * second, Action: Netsplit{"a", 15 * second}},
	},
	Quiet: 2 * second,
}

func TestHolderThatIsCutOffStopsBeforeAnotherHostStarts(t *testing.T) {
	playOn(t, onlyEmbedded, holderIsCutOff, func(t *testing.T, j *Journal) { expectHosts(t, j, "worker", "ab") })
}

func TestEachChangeOfANodeRestartsTheWaitUntilTheLeasesHaveLapsed(t *testing.T) {
	silence := Silence{Span{10 * second, 30 * second}, 0}
	change := func(from, to time.Duration) NodeChange { return NodeChange{Span{from, to}, 1} }
	at := func(times ...time.Duration) (changes []NodeChange) {
		for _, t := range times {
			changes = append(changes, change(t, t))
		}
		return changes
	}
	for name, c := range map[string]struct {
		changes []NodeChange
		want    time.Duration
	}{
		"long before the silence":      {at(5 * second), 10 * second},
		"just before the silence":      {at(9 * second), 13 * second},
		"before the lapse":             {at(13 * second), 17 * second},
		"while the lapse is confirmed": {at(14100 * ms), 18100 * ms},
		"after the lapse":              {at(14300*ms, 15*second), 10 * second},
		"a chain":                      {at(13*second, 20*second, 29*second), 24 * second},
		"after the machine is back":    {at(14*second, 22*second, 29*second, 31*second), 33 * second},
		"across the lapse":             {append(at(15*second), change(13*second, 16*second)), 20 * second},
		"a link that ends last":        {append(at(14500*ms), change(13*second, 14600*ms), change(22700*ms, 23*second)), 27 * second},
		"on the silent machine":        {[]NodeChange{{Span{12 * second, 13 * second}, silence.Machine}}, 10 * second},
	} {
		e := &evidence{Journal: &Journal{NodeChanges: c.changes}}
		if got := e.lastContact(silence); got != c.want {
			t.Errorf("%s: the wait counts from %v, want %v", name, got, c.want)
		}
	}
}

// Host c loses power with the worker. The process on a gives up 2 s later, and the one on b after
// another 3 s, when the leases of c would have lapsed but for the first end.
func TestTwoEndsAfterAPowerFailureEachRestartTheWait(t *testing.T) {
	suite.NeedCI(t)
	givesUp := func(id string, after time.Duration, notOn ...Host) Worker {
		return Worker{ID: id, Ineligible: notOn, Fault: Fault{Symptom: Fails, After: after}, MaxRestarts: -1}
	}
	s := Story{
		Program: Program{Workers: []Worker{
			{ID: "worker", Shutdown: 4 * second, Placement: preferring("c")},
			givesUp("first", 12*second, "b", "c"),
			givesUp("second", 15*second, "a", "c"),
		}},
		Replicas: replicasOn("a", "b", "c"),
		Events:   []Event{{After: 14 * second, Action: PowerFailure{map[Host]time.Duration{"c": 20 * second}}}},
	}
	playOn(t, onlyEmbedded, s, func(t *testing.T, j *Journal) {
		failedAt, secondEnd := j.Events[0].From, j.RunsOf("second")[0].To
		takeOver := filter(j.RunsOf("worker"), func(r *Run) bool { return r.From > failedAt })[0]
		if secondEnd < failedAt+lapseTime+lapseCheckTime || takeOver.From < secondEnd+silenceTime+4*second {
			t.Errorf("the power fails at %s, b ends at %s, and the worker starts at %s", clock(failedAt), clock(secondEnd), clock(takeOver.From))
		}
	})
}

func TestWithoutQuorumANetsplitRunsTwoChildren(t *testing.T) {
	s := holderIsCutOff
	s.Cluster = Cluster{Kind: Embedded, NoQuorum: true}
	expectViolation(t, s, "while it runs on")
}

// afterMessageFromCutOffNode returns a story in which host c is cut off for long enough to send
// "no holder", and an action follows before the recovery is due.
func afterMessageFromCutOffNode(action Action, quiet time.Duration) Story {
	return Story{
		Cluster:  Cluster{NoPorts: true},
		Program:  Program{Workers: []Worker{{ID: "worker"}}, Messages: true},
		Replicas: replicasOn("a", "b", "c"),
		Events: []Event{
			{After: 6 * second, Action: Netsplit{"c", 40 * second}},
			{After: 2 * second, Action: action},
		},
		Quiet: quiet,
	}
}

// Only the node that was cut off knows of its message, and it stops before a recovery is normally due.
func TestNodeThatStopsSoonAfterANetsplitSendsItsRecovery(t *testing.T) {
	suite.NeedCI(t)
	s := afterMessageFromCutOffNode(Downtime{For: second}, 20*second)
	playOn(t, onlyEmbedded, s, func(t *testing.T, j *Journal) {
		if len(j.Messages) != 2 || !j.Messages[1].IsRecovery {
			t.Errorf("want a message and its recovery\n%v", j)
		}
	})
}

// Only the node that was cut off knows of its message, so the recovery is lost if that node is killed first.
func TestNodeThatIsKilledSoonAfterANetsplitLosesItsRecovery(t *testing.T) {
	suite.NeedCI(t)
	s := afterMessageFromCutOffNode(Kill{Replica: 2}, 90*second)
	playOn(t, onlyEmbedded, s, func(t *testing.T, j *Journal) {
		compareMessages(t, "messages", j.Messages, "worker: no holder")
	})
}

var frequentJob = Program{Jobs: []Job{{ID: "job", Checkpoint: true, Every: 10 * second, Takes: second}}}

// powerFailsAfterPause cuts the power in the instant in which the pause is confirmed.
var powerFailsAfterPause = Story{
	Cluster:  Cluster{NoPorts: true},
	Program:  frequentJob,
	Replicas: replicasOn("a", "b", "c"),
	Events: []Event{
		{After: 12 * second, Action: Request{Verb: Pause, ID: "job"}},
		{Action: PowerFailure{map[Host]time.Duration{"a": 3 * second, "b": 2 * second, "c": second}}},
	},
	Quiet: 15 * second,
}

func TestPauseOutlastsAPowerFailureOfAllHosts(t *testing.T) {
	playOn(t, onlyEmbedded, powerFailsAfterPause, func(t *testing.T, j *Journal) {
		status, err := cron.DecodeStatus(last(j.Snapshots).Status("job").Checkpoint)
		if runs := j.RunsOf("job"); err != nil || !status.Paused || len(runs) != 1 {
			t.Errorf("the job has run %d times, and has the status %+v, %v; want one run and a pause", len(runs), status, err)
		}
	})
}

func TestPauseOutlastsAPowerFailureInTheDefaultFolders(t *testing.T) {
	s := powerFailsAfterPause
	s.Cluster.DefaultFolders = true
	playOn(t, onlyEmbedded, s, func(t *testing.T, j *Journal) {
		if runs := j.RunsOf("job"); len(runs) != 1 {
			t.Errorf("the job has run %d times, want once", len(runs))
		}
	})
}

func TestWithoutFoldersAPowerFailureEndsAPause(t *testing.T) {
	s := powerFailsAfterPause
	s.Cluster.Kind, s.Cluster.NoFolders = Embedded, true
	expectViolation(t, s, "starts during a pause")
}

func TestTwoOfThreeHostsReturnAndMissNoTick(t *testing.T) {
	s := Story{
		Program:  frequentJob,
		Replicas: replicasOn("a", "b", "c"),
		Events:   []Event{{After: 12 * second, Action: PowerFailure{map[Host]time.Duration{"a": 35 * second, "b": second, "c": second}}}},
		Quiet:    2 * second,
	}
	playOn(t, onlyEmbedded, s, func(t *testing.T, j *Journal) { expectCounts(t, j, "job", cron.Counts{Succeeded: 5}) })
}

// expectViolation plays a story whose cluster lacks a safeguard.
func expectViolation(t *testing.T, s Story, text string) {
	t.Parallel()
	journal := Play(t, s)
	violations := Check(journal)
	if !slices.ContainsFunc(violations, func(v Violation) bool { return strings.Contains(v.Text, text) }) {
		t.Errorf("the violations are %v, want one with %q\n%v", violations, text, journal)
	}
}
