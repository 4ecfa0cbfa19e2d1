package alarm

import (
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/internal/ops/problems"
)

func TestProblemsNameTheirLines(t *testing.T) {
	hangs := func(id string, source cronline.Source) idProblem {
		return idProblem{id: id, problem: problems.Problem{Kind: problems.RunHangs, Subject: id, Source: source}}
	}
	m := ofProblems([]idProblem{hangs("a", cronline.Source{Line: 3, Command: "./sync"}), hangs("b", cronline.Source{}), hangs("c", cronline.Source{Line: 7})})
	if want := "a: run hangs\nline 3: ./sync\nb: run hangs\nc: run hangs\nline 7"; m.Text != want {
		t.Errorf("got %q, want %q", m.Text, want)
	}
}

func TestMissedTicksAreListedInTheOrderOfTheirRepair(t *testing.T) {
	missed := func(id string, tick time.Time) idProblem {
		return idProblem{id: id, problem: problems.Problem{Kind: problems.TickMissed, Subject: id, Tick: tick}}
	}
	midnight := time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC)
	m := ofProblems([]idProblem{missed("a-purge", midnight), missed("z-backup", midnight.Add(-time.Minute))})
	if !strings.HasPrefix(m.Text, "z-backup") || !strings.HasSuffix(m.Text, "a-purge") {
		t.Errorf("the backup is not listed first:\n%s", m.Text)
	}
	if m.ID != "a-purge" || !m.Failure.Tick.Equal(midnight) {
		t.Errorf("the message has the id %s and the tick %v, want those of the first id", m.ID, m.Failure.Tick)
	}
}

func TestSharedMessageHasTheFirstOutputThatIsNotEmpty(t *testing.T) {
	for printedFrom, want := range map[string]string{
		"a": "a: failed\nwhy a\nb: failed\nc: failed\nand 2 more: d, e",
		"b": "a: failed\nb: failed\nwhy b\nc: failed\nand 2 more: d, e",
		"d": "a: failed\nb: failed\nd: failed\nwhy d\nand 2 more: c, e",
	} {
		var ids []idProblem
		for _, id := range []string{"a", "b", "c", "d", "e"} {
			p := problems.Problem{Kind: problems.Failed, Subject: id}
			if id >= printedFrom {
				p.Output = "why " + id
			}
			ids = append(ids, idProblem{id: id, problem: p})
		}
		if m := ofProblems(ids); m.Text != want || m.ID != "a" || m.Failure.Output != "why "+printedFrom {
			t.Errorf("got %+v, want the text %q", m, want)
		}
	}
}

func TestFailureOfARetiredJobEndsAsAcknowledged(t *testing.T) {
	const state = `{"cron":1,"last":"2027-03-01T00:00:00Z","results":[{"t":1,"o":"failed","a":1,"r":1}]}`
	job := highlander.IDStatus{ID: "backup", Checkpoint: []byte(state)}
	for kind, want := range map[problems.Kind]string{problems.RunFailed: "acknowledged", problems.NoHolder: "recovered"} {
		a := &alert{ID: job.ID, Kind: kind}
		if got := a.ending(job, nil); got != want {
			t.Errorf("%s ends as %q, want %q", kind, got, want)
		}
	}
}
