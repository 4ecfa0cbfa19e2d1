package problems

import (
	"testing"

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
