package statusview

import (
	"strings"
	"testing"
	"time"

	"highlander"
)

func TestLinesOfACrontabAreNamed(t *testing.T) {
	failed := storedJob(0, time.Minute, `"origin":{"source":{"line":12,"command":"./report\u001b[2J"}}`, `"results":[`+storedResult(0, `"o":"failed","n":"a#1","a":1,"e":"no disk"`)+`]`)
	private, plain := storedJob(0, time.Minute, `"origin":{"source":{"line":3}}`), storedJob(0, time.Minute)
	private.ID, plain.ID = "secret", "single"
	private.Failure = &highlander.Failure{Time: noon, Node: "a#1", Error: "no route"}
	report := highlander.Report{IDs: []highlander.IDStatus{failed, private, plain}}
	view, list := New(report, noon), NewJobList(report, nil, noon)

	expect := func(text string, wanted ...string) {
		t.Helper()
		for _, want := range wanted {
			if !strings.Contains(text, want) {
				t.Errorf("%q is missing in\n%s", want, text)
			}
		}
	}
	expect(view.Text(), "on a: no disk\n  line 12: ./report\\x1b[2J\n", "secret (line 3) on a: no route\n")
	expect(list.Text(), "  LINE  COMMAND\n", "last run failed  12    ./report\\x1b[2J\n", "  3     -\n", "  -     -\n", "0 skipped; line 12: ./report\\x1b[2J\n")
	for _, value := range []any{view.Problems[0], view.IDs[0], list.Jobs[0]} {
		text, _ := jsonLine(value) // after an error it lacks the fields
		expect(text, `"line":12,"command":"./report\u001b[2J"`)
	}
}

func TestBidiControlsAreEscapedInTextButNotInJSON(t *testing.T) {
	const text = "a\u202eb"
	job := storedJob(0, time.Minute, `"origin":{"source":{"line":1,"command":"`+text+`"}}`, `"results":[`+storedResult(0, `"o":"failed","n":"a\u202eb#1","a":1,"e":"`+text+`"`)+`]`)
	job.ID, job.Failure = text, &highlander.Failure{Time: noon, Node: text + "#1", Error: text, Output: text}
	report := highlander.Report{IDs: []highlander.IDStatus{job}}
	view, list := New(report, noon), NewJobList(report, nil, noon)

	for _, shown := range []string{view.Text(), list.Text()} {
		if strings.Contains(shown, text) || !strings.Contains(shown, `a\u202eb`) {
			t.Errorf("it shows %q", shown)
		}
	}
	for _, value := range []any{view, list} {
		if encoded, err := jsonLine(value); !strings.Contains(encoded, text) || strings.Contains(encoded, "u202e") {
			t.Errorf("the JSON is %q, with the error %v", encoded, err)
		}
	}
}
