package problems

import (
	"testing"
	"time"

	"highlander"
)

func TestFailureOfAJobIsAnErrorUnlessAcknowledgedOrPaused(t *testing.T) {
	for _, result := range []string{
		`"a":1,"o":"failed"`, `"a":1,"o":"timed-out"`, `"a":1,"o":"interrupted"`, `"a":1,"o":"succeeded","b":"stopped"`, `"c":1,"o":"missed"`,
	} {
		for rest, want := range map[string]Severity{
			`}]`:                                 Error,
			`,"r":1}]`:                           OK,
			`}],"paused":true`:                   Warning,
			`}],"paused":true,"by_crontab":true`: Warning,
		} {
			state := `"results":[{"t":@-5,` + result + rest
			if a := Assess(highlander.Report{IDs: []highlander.IDStatus{job(state)}}, night); a.Severity() != want {
				t.Errorf("%s: the problems are %v, want the severity %s", state, a.Problems, want)
			}
		}
	}
}

func TestRunWithoutAFailureShowsItsLastLines(t *testing.T) {
	const run = `"run":{"t":@-10,"n":"a#1","a":1}`
	for kind, state := range map[Kind]string{
		RunHangs:  run + `,"results":[{"t":@-9,"c":9,"o":"skipped"}]`,
		RunSlow:   run + successes(2),
		RunFailed: `"results":[{"t":@-10,"a":1,"o":"interrupted","e":"stopped by an operator"}]`,
	} {
		for tick, want := range map[string]string{"@-10": "waiting", "@-20": ""} { // release 0.4 has stored old output
			id := job(state + `,"output":{"t":` + tick + `,"a":1,"text":"waiting"}`)
			if p := problemOf(id, night); p.Kind != kind || p.Output != want {
				t.Errorf("%q has the output %q, want %q with %q", p.Kind, p.Output, kind, want)
			}
		}
	}
}

func TestProblemNamesItsTickUntilThatHasBeenRepaired(t *testing.T) {
	for _, result := range []string{`{"t":@-20,"a":1,"o":"failed"}`, `{"t":@-20,"c":1,"o":"missed"}`} {
		for repair, isOver := range map[string]bool{
			``: false,
			`{"t":@-30,"g":@-5,"l":1500000,"m":true,"a":1,"o":"succeeded"},`: false,
			`{"t":@-20,"g":@-5,"l":900000,"m":true,"a":1,"o":"succeeded"},`:  true,
		} {
			p, _ := jobProblem(job(`"results":[`+repair+result+`]`), night)
			if isOver != (p.Kind == "") || !isOver && !p.Tick.Equal(night.Add(-20*time.Minute)) {
				t.Errorf("%s%s: the problem is %+v", repair, result, p)
			}
		}
	}
}

func TestTickAdviceCanBePasted(t *testing.T) {
	tick := time.Date(2027, 3, 1, 2, 30, 0, 0, time.FixedZone("east", 3600))
	const want = `to run the tick: highlander cron trigger --tick 2027-03-01T01:30:00Z -- '-it'\''s $HOME'`
	if got := TickAdvice("-it's $HOME", tick); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTimedPauseShowsItsEndAndIsOverdueAfterwards(t *testing.T) {
	for until, want := range map[string]string{
		"@0":  "paused, no tick runs until " + Time(night),
		"@-5": "overdue since " + Time(night.Add(-5*time.Minute)) + ", a has not ended its pause; use highlander cron resume",
	} {
		id := job(`"paused":true,"until":` + until + `,"until_k":"K","replies":[{"k":"K"}]`)
		if p := problemOf(id, night); p.Text() != want {
			t.Errorf("got %q, want %q", p.Text(), want)
		}
	}
}
